// Package dnsquery asks name servers, for the agents DNS and Named.
package dnsquery
