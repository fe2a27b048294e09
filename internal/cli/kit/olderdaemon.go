package kit

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
)

// Between the installation of a package and the upgrade of its node, a new command meets a daemon without operations.
// That daemon's own program has the procedure in its command, so it takes this one's place.

// Replace runs a program instead of this process, with the same arguments. It returns only if that fails. Package main
// sets it.
var Replace = func(program string) {}

// HandBack leaves a command to the older daemon's program, or fails. The command must not have changed anything yet.
func (c *Client) HandBack() error {
	if program := c.program(); program != "" {
		Replace(program)
	}
	return c.tooOld()
}

// HandBackIfOlder asks before a command begins. It returns if the command has to go on by itself.
func (c *Client) HandBackIfOlder(ctx context.Context) {
	program := c.program()
	if program == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, CallLimit)
	defer cancel()
	if _, err := c.Runs.Plan(ctx, &v1.PlanRunRequest{}); connect.CodeOf(err) == connect.CodeUnimplemented {
		Replace(program)
	}
}

func (c *Client) tooOld() error {
	return &Failure{Code: errcode.Conflict, Message: "the daemon is of an older release than this command",
		Next: "finish the upgrade, or give the same arguments to the daemon's program: " +
			cmp.Or(c.program(), "/proc/PID/exe on its machine")}
}

// program of the daemon, which is there even if its file has been replaced. It is empty if another user runs that, or
// if it is this very program.
func (c *Client) program() string {
	conn, err := net.Dial("unix", strings.TrimPrefix(c.Address, "unix:"))
	if err != nil {
		return ""
	}
	defer conn.Close()
	cred, err := peercred.Of(conn)
	if err != nil || int(cred.Uid) != os.Geteuid() {
		return ""
	}
	program := fmt.Sprintf("/proc/%d/exe", cred.Pid)
	theirs, err := os.Stat(program)
	ours, _ := os.Stat("/proc/self/exe")
	if err != nil || os.SameFile(theirs, ours) {
		return ""
	}
	return program
}
