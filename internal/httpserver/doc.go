// Package httpserver is HTTP for the doors that speak it: it finds the route of a request, keeps out the pages of other web sites, asks for the API key,
// reads bodies, writes errors, and counts. It knows no lock. A door is a table of routes and the form of its errors; its handlers get a Call,
// which is the desk's Client.
package httpserver
