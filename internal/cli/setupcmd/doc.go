// Package setupcmd is holdfast setup. It carries out the plan that package setup makes.
package setupcmd
