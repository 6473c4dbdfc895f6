// Package admin implements the commands for operators: access tokens, cluster membership,
// certificates, backup, restore and ping.
package admin
