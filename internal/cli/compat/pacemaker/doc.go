// Package pacemaker has the commands of Pacemaker.
package pacemaker
