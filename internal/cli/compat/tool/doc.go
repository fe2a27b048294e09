// Package tool reads the command lines of VCS, Serviceguard and Pacemaker, and has what their commands share.
package tool
