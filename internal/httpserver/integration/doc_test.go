// These tests exercise package httpserver through a whole server. In httpserver's own directory, they
// would have the server and every frontend compiled a second time.
package integration_test
