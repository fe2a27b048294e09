// Package enrol makes this machine a node. It carries out what package setup has planned.
package enrol
