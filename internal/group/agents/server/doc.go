// Package server has the agents that start one server and ask it as a client does: Apache, Nginx, HAProxy, MySQL, Samba
// and Named. A [Server] describes such a program.
package server
