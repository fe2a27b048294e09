// Package restart gives the daemons of this machine the installed program, or lets each machine of a cluster do that
// in its turn. It carries out the steps that package upgrade chooses, and calls only what the daemons of older
// releases answer.
package restart
