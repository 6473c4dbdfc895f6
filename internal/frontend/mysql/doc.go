// Package mysql lets programs that lock with MySQL's GET_LOCK keep their driver and change the address only. It speaks the client/server
// protocol of MySQL 8 and answers the statements that drivers send when they connect, the lock functions, and expressions around them.
// It stores no data and says so.
//
// Such a client watches nothing but its connection. So its locks end with the connection, and the connection ends before another client can
// get the locks: see service.Session.
//
// A statement goes through lex.go (tokens), parse.go and statements.go (functions that evaluate it), and packet.go writes the answer.
// login.go has the greeting, and kill.go ends connections of this and of other nodes.
package mysql
