// Package firewall finds out what this machine's firewall keeps out, and opens ports of firewalld.
//
//	F1  firewalld is never reloaded: that would drop the rules that others have added to the running firewall
//	F2  a port that somebody else has opened gets no rule, also if it is open only for some senders
//	F3  a rule is in the ledger before it is in the firewall, and only rules of the ledger are removed
//
// It uses the D-Bus calls that firewalld has had since version 0.9. They take milliseconds, and firewall-cmd takes
// the start of a Python program.
package firewall
