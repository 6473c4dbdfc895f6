// This program calls the example with a shared pool, by the line protocol that doc.go describes.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/doubledutch-lock/doubledutch/client"
)

func main() {
	dd, err := client.New([]string{os.Getenv("DOUBLEDUTCH_SERVER")})
	if err != nil {
		log.Fatal(err)
	}
	db, err := sql.Open("pgx", "")
	if err != nil {
		log.Fatal(err)
	}

	for requests := json.NewDecoder(os.Stdin); requests.More(); {
		var message map[string]any
		if err := requests.Decode(&message); err != nil {
			log.Fatal(err)
		}

		go func() {
			if err := increment(context.Background(), dd, db); err != nil {
				message["error"] = err.Error()
			}
			if err := json.NewEncoder(os.Stdout).Encode(message); err != nil {
				log.Fatal(err)
			}
		}()
	}
}
