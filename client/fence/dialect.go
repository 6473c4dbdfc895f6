package fence

// A dialect holds the SQL statements for one kind of database. In each, %s is the table name.
type dialect struct {
	schema string
	// raise takes a resource and a fencing token, and stores the token if it is greater than the
	// stored one. Either way, it locks the resource's row until the transaction ends.
	raise string
	// read takes a resource and returns the token that raise left, not one from an older snapshot.
	read string
	// key converts a resource name to a type that the database compares byte by byte.
	key func(resource string) any
	// args returns the arguments of raise.
	args func(key any, token int64) []any
}

func asText(resource string) any  { return resource }
func asBytes(resource string) any { return []byte(resource) }

func tokenOnce(key any, token int64) []any  { return []any{key, token} }
func tokenTwice(key any, token int64) []any { return []any{key, token, token} }

// PostgreSQL locks the row even if the WHERE clause prevents the update, and that clause sees
// concurrent commits. An equal token is written again: under REPEATABLE READ, only a new row
// version tells a waiting transaction that its snapshot is stale.
var postgres = dialect{
	schema: `CREATE TABLE IF NOT EXISTS %s (resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL)`,
	raise: `INSERT INTO %s AS f (resource, token) VALUES ($1, $2)
		ON CONFLICT (resource) DO UPDATE SET token = EXCLUDED.token WHERE f.token <= EXCLUDED.token`,
	read: `SELECT token FROM %s WHERE resource = $1 FOR UPDATE`,
	key:  asText,
	args: tokenOnce,
}

// MySQL and MariaDB ignore case and trailing spaces when they compare text, so names are stored as
// bytes. They count only changed rows as affected, so the token is read back; FOR UPDATE sees the
// newest version at every isolation level.
var mysql = dialect{
	schema: `CREATE TABLE IF NOT EXISTS %s (resource VARBINARY(512) PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB`,
	raise: `INSERT INTO %s (resource, token) VALUES (?, ?)
		ON DUPLICATE KEY UPDATE token = GREATEST(token, ?)`,
	read: `SELECT token FROM %s WHERE resource = ? FOR UPDATE`,
	key:  asBytes,
	args: tokenTwice,
}

// In SQLite, the first write locks the whole database until the transaction ends.
var sqlite = dialect{
	schema: `CREATE TABLE IF NOT EXISTS %s (resource TEXT PRIMARY KEY, token INTEGER NOT NULL) WITHOUT ROWID`,
	raise: `INSERT INTO %s (resource, token) VALUES (?, ?)
		ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token)`,
	read: `SELECT token FROM %s WHERE resource = ?`,
	key:  asText,
	args: tokenOnce,
}
