package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var sambaServer = Server{
	Name: "SambaServer", Description: "Samba's file server with the shares of its configuration. Each monitor " +
		"negotiates SMB with it.",
	Notes: "Put `private dir` and `state directory` on the shared file system, so that users and the server's " +
		"identity move with it. Clients connect again after a move; open files and locks are lost. " +
		appArmorNote,
	Attributes: []*v1.Attribute{
		configFileAttribute,
		{Name: "Address", Kind: attr.Text, Default: "127.0.0.1",
			Description: "Where the monitor connects; port 445 if it has none."},
	},
	Check:    func(r *attr.Rules) { r.Must("Address", attr.IsEndpoint(r.Attributes["Address"]), attr.AnEndpoint) },
	programs: []string{"smbd"}, Stop: unix.SIGTERM, Reload: unix.SIGHUP,
	Command: func(program string, a map[string]string) []string {
		return []string{program, "--foreground", "--no-process-group", "--configfile=" + a["ConfigFile"]}
	},
	UsualLogs: "/var/log/samba",
	verify:    testparm, logs: sambaLogs, full: sambaIsFull, confinement: sambaConfinement,
	// Its messages have no level; they are indented below a line with the time.
	complaint: regexp.MustCompile(`(?i)^[^\[].*(fail|error|can't|cannot|could not|unable|invalid|already|no sockets)`),
	Ask: func(ctx context.Context, s Served) error {
		return host.Converse(ctx, "tcp", attr.WithPort(s.Attributes["Address"], "445"), negotiateSMB)
	},
}

func testparm(program string, a map[string]string) []string {
	return []string{filepath.Join(filepath.Dir(program), "../bin/testparm"), "--suppress-prompt", a["ConfigFile"]}
}

// sambaParameter is empty if it is not set, or can't be found out.
func sambaParameter(ctx context.Context, s Served, name string) string {
	// It talks on standard error.
	argv := append([]string{"/bin/sh", "-c", `exec "$@" 2>/dev/null`, "sh"}, testparm(s.Program, s.Attributes)...)
	out, err := s.Output(ctx, host.Launch{Argv: append(argv, "--parameter-name="+name)})
	if err != nil {
		return ""
	}
	return strings.TrimSpace(out)
}

// sambaLogs: smbd writes to its built-in log until it has read the configuration. There %m stands for the client, which
// the main process lacks.
func sambaLogs(ctx context.Context, s Served) []string {
	logs := []string{"/var/log/samba/log.smbd"}
	if file := sambaParameter(ctx, s, "log file"); file != "" {
		logs = append(logs, file, strings.ReplaceAll(file, "%m", "smbd"), strings.ReplaceAll(file, "%m", ""))
	}
	return logs
}

// sambaIsFull: at its limit smbd accepts a connection and closes it. Its helpers count against the limit, too.
func sambaIsFull(ctx context.Context, s Served, err error, again host.Question) string {
	procs, _ := s.Running()
	if len(procs) == 0 || !host.HungUp(err) {
		return ""
	}
	children := len(s.workers(procs[0]))
	limit := attr.Number(sambaParameter(ctx, s, "max smbd processes"))
	if limit > 0 && (children >= limit || again(ctx) == nil) {
		return fmt.Sprintf("it has reached max smbd processes = %d", limit)
	}
	return ""
}

// negotiateSMB sends the first request of SMB 2 (MS-SMB2 2.2.3). Any answer in that protocol will do, also a refusal
// of the dialects: smbd has forked and read the request then.
func negotiateSMB(c net.Conn) error {
	const magic, headerSize, requestSize = "\xfeSMB", 64, 36
	dialects := []uint16{0x0202, 0x0210, 0x0300, 0x0302}
	m := make([]byte, headerSize+requestSize)
	copy(m, magic)
	m[4], m[headerSize], m[headerSize+2], m[headerSize+4] = headerSize, requestSize, byte(len(dialects)), 1 // may sign
	for _, d := range dialects {
		m = binary.LittleEndian.AppendUint16(m, d)
	}
	if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(m))), m...)); err != nil {
		return err
	}
	var answer [8]byte
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		return fmt.Errorf("%s does not negotiate SMB: %w", c.RemoteAddr(), err)
	}
	if string(answer[4:]) != magic {
		return fmt.Errorf("%s answers %q, which is not SMB 2", c.RemoteAddr(), answer)
	}
	return nil
}
