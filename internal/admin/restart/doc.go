// Package restart gives the daemons of this machine the installed program. It carries out the steps that package
// upgrade chooses, and calls only what the daemons of older releases answer.
package restart
