package server

// defaultMaxConnections is the default limit on open connections.
const defaultMaxConnections = 20_000
