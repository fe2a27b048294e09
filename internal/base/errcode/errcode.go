// Package errcode lists Holdfast's error codes and the exit status of each. Programs rely on both: a number never
// changes its meaning and is never reused. docs/reference/codes.md is generated from the tables.
package errcode

// Error codes.
const (
	Usage         = "HF1001"
	BadConfig     = "HF1002"
	BadRequest    = "HF1003"
	Stale         = "HF2001"
	NotFound      = "HF2002"
	Invalid       = "HF2003"
	Conflict      = "HF2004"
	Removal       = "HF2005"
	NoQuorum      = "HF3001"
	Unknown       = "HF3002"
	Failed        = "HF3003"
	WaitedTooLong = "HF3004"
	Point         = "HF3005"
	Unreachable   = "HF4001"
	NotAllowed    = "HF4002"
	Role          = "HF4003"
	Internal      = "HF9001"
)

// Exit statuses.
const (
	ExitOK          = 0
	ExitError       = 1
	ExitUsage       = 2
	ExitNoQuorum    = 3
	ExitRefused     = 4
	ExitTimedOut    = 5
	ExitNotFound    = 6
	ExitUnreachable = 7
	ExitWarnings    = 8
	ExitSevere      = 9
	ExitGivenUp     = 10
)

// Statuses says what each exit status means.
var Statuses = map[int]string{
	ExitOK:          "Done. With `--no-wait`: accepted.",
	ExitError:       "An operation failed, or something unexpected happened.",
	ExitUsage:       "The command line, a file or a value is wrong. Nothing was changed.",
	ExitNoQuorum:    "There is no quorum, so the cluster accepts no changes.",
	ExitRefused:     "Refused in the current state. Nothing was changed.",
	ExitTimedOut:    "The wait timed out. The operation continues; the message says how to follow it.",
	ExitNotFound:    "The named node, group, resource, type or operation does not exist.",
	ExitUnreachable: "No daemon answers, or the daemon refuses this user.",
	ExitWarnings:    "`import` and `export --format vcs` only: the result is written, and its report has warnings.",
	ExitSevere:      "The same, with severe findings: a service would lack something that it needs.",
	ExitGivenUp:     "clusterd only: the node needs an administrator; see its log. Guard does not restart clusterd.",
}

// A Code is one kind of error.
type Code struct {
	Code    string
	Exit    int // the exit status of a command that fails with it
	Meaning string
	Do      string // what the user should do
}

// Table lists all error codes.
var Table = []Code{
	{Usage, ExitUsage, "The command line is wrong.", "See `holdfast help COMMAND`."},
	{BadConfig, ExitUsage, "The configuration has errors; the message lists them all.",
		"Correct them and apply again. Nothing was changed."},
	{BadRequest, ExitUsage, "A value in the request is missing or out of range.", "The message says what is allowed."},
	{Stale, ExitRefused, "The state changed after the request was made.",
		"Check `holdfast export` or `holdfast status`, then repeat the change."},
	{NotFound, ExitNotFound, "The named object does not exist.", "List the objects, as in `holdfast group list`."},
	{Invalid, ExitUsage, "The request is invalid in any state.", "The message says what is missing."},
	{Conflict, ExitRefused, "Something else must happen first.", "The message says what."},
	{Removal, ExitRefused, "The document would take a service or its data off a node, and `--no-removal` forbids that.",
		"Keep its nodes and copies in the document, or leave out `--no-removal`."},
	{NoQuorum, ExitNoQuorum, "This node has no quorum, so it cannot commit changes.",
		"Find the missing nodes with `holdfast status` and `holdfast link list`, or use a node that has quorum."},
	{Unknown, ExitTimedOut, "The change was proposed, and may or may not be committed.",
		"Check `holdfast status`. It is safe to repeat the change."},
	{Failed, ExitError, "An operation failed.", "See `holdfast explain group GROUP` and `holdfast events`."},
	{WaitedTooLong, ExitTimedOut, "The wait timed out. The operation continues.",
		"Follow it with `holdfast status`, or use a longer `--timeout`."},
	{Point, ExitRefused, "Some nodes cannot use a coordination point; the message lists why.",
		"Fix the causes (`docs/tasks/quorum.md`) and repeat the command. The points are unchanged."},
	{Unreachable, ExitUnreachable, "No daemon answers at the API address.",
		"Run `systemctl start holdfast`, or name another node with `--api` or `HOLDFAST_API`."},
	{NotAllowed, ExitUnreachable, "The daemon refuses this user or certificate.",
		"Run as root, or ask an administrator to run `holdfast user add`."},
	{Role, ExitRefused, "The user's roles do not allow this.",
		"See `holdfast user whoami`. An administrator grants roles with `holdfast user add`."},
	{Internal, ExitError, "Something unexpected happened in the daemon.", "Read its log, and please report the bug."},
}

// Of finds a code in the table. An unknown code comes from a newer version and counts as a refusal.
func Of(code string) Code {
	for _, c := range Table {
		if c.Code == code {
			return c
		}
	}
	return Code{Code: code, Exit: ExitRefused}
}
