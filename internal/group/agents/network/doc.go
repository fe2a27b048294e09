// Package network has the agents for addresses, network cards, routes, firewall marks and DNS records.
package network
