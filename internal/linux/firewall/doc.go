// Package firewall finds out what this machine's firewall keeps out, and opens ports of firewalld.
//
//	F1  firewalld is never reloaded: that would drop the rules that others have added to the running firewall
//	F2  a port that is open gets no rule. Nor does one that a rule for exactly that port opens for some senders
//	F3  a rule is in the ledger before it is in the firewall, and only rules of the ledger are removed
//	F4  a port is open only if all that its packets meet is understood. Anything else is a doubt that names its cause
//
// It uses the D-Bus calls that firewalld has had since version 0.9. They take milliseconds, and firewall-cmd takes
// the start of a Python program.
package firewall
