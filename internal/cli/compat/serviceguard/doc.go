// Package serviceguard has the commands of Serviceguard.
package serviceguard
