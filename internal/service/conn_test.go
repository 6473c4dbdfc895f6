package service_test

import (
	"net"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func TestOnlyADisconnectBeforeTheWriteLosesAResponse(t *testing.T) {
	client, server := net.Pipe()
	defer server.Close()
	conn := service.NewConn(server)
	ctx, end := conn.Wait()
	_ = client.Close()
	<-ctx.Done()
	end()
	if !conn.MayHaveReceived(false) {
		t.Error("a client that disconnected after the write may have the response")
	}
	if conn.MayHaveReceived(true) {
		t.Error("a client that disconnected before the write cannot have the response")
	}
}
