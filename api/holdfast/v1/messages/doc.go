// Package messages has the requests, answers and objects of the API. The package above it has the same names, and a
// client for each service.
package messages
