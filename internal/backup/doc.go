// Package backup implements the backup file format: a header, the lock table's snapshot as opaque
// bytes, and a SHA-256 checksum of everything.
//
// When Reader.Read returns io.EOF, the file is exactly what a Writer wrote, with nothing appended.
// Until then, no data that was read may be trusted.
//
// # Format
//
//	doubledutch-backup 1          format version
//	{"cluster_id":…}              the Header, as one line of JSON
//	length, bytes; length, bytes  the state in chunks of 1 B to 1 MiB; length is a big-endian uint32
//	0                             a zero length ends the chunks
//	length                        big-endian uint64: the size of the file before this field
//	checksum                      32 bytes: SHA-256 of everything before
//
// "head -2 FILE" therefore identifies a file. A Reader rejects unknown versions and header fields
// rather than restoring a backup that it understands only in part.
package backup
