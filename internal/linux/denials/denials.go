// Package denials reads what SELinux and AppArmor have refused.
package denials

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The modules that refuse.
const (
	SELinux  = "SELinux"
	AppArmor = "AppArmor"
)

// A Denial is one refusal. Its texts come from any program, so print them quoted.
type Denial struct {
	Time   time.Time
	Module string
	// Program is the process' name, and Domain its type or profile.
	Program, Domain string
	// Access is what it has asked for, such as "read write".
	Access string
	// Object is a path, only a file's name, a port, or else the class of the object.
	Object string
	// Label is the object's type, and Device the kernel's name for its file system. Only SELinux gives them.
	Label, Device string
	// Permissive: it was only logged.
	Permissive bool
}

const (
	auditLog = "/var/log/audit/audit.log"
	// mostBytes of a log are read, from its end. auditd begins a new one after 8 MiB.
	mostBytes = 16 << 20
)

// Since returns the denials after a time, oldest first. They are in auditd's log, or without auditd in the kernel's.
func Since(begin time.Time) ([]Denial, error) {
	var logs []string
	for _, path := range []string{auditLog + ".1", auditLog} {
		text, err := tail(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		logs = append(logs, text)
	}
	kernel, err := kernelLog()
	if err != nil {
		return nil, fmt.Errorf("read the kernel's log: %w", err)
	}
	return Parse(strings.Join(append(logs, kernel), "\n"), begin), nil
}

func tail(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, _ = f.Seek(-mostBytes, io.SeekEnd) // a shorter file is read from its start
	text, err := io.ReadAll(io.LimitReader(f, mostBytes))
	return string(text), err
}

func kernelLog() (string, error) {
	size, err := unix.Klogctl(unix.SYSLOG_ACTION_SIZE_BUFFER, nil)
	if err != nil {
		return "", err
	}
	text := make([]byte, min(size, mostBytes))
	n, err := unix.Klogctl(unix.SYSLOG_ACTION_READ_ALL, text)
	return string(text[:max(n, 0)]), err
}

var (
	stamp  = regexp.MustCompile(`audit\((\d{1,12})\.\d+:\d+\): `)
	access = regexp.MustCompile(`avc: +denied +\{ ([^}]*) \}`)
)

// Parse returns the denials of a log that are not older than a time, oldest first, and each once.
func Parse(log string, begin time.Time) (all []Denial) {
	seen := map[string]bool{}
	for line := range strings.Lines(log) {
		if !strings.Contains(line, " denied ") && !strings.Contains(line, `apparmor="DENIED"`) {
			continue
		}
		line, _, _ = strings.Cut(line, "\x1d") // auditd's own additions follow
		at := stamp.FindStringSubmatchIndex(line)
		if at == nil {
			continue
		}
		seconds, _ := strconv.ParseInt(line[at[2]:at[3]], 10, 64)
		record := strings.TrimSpace(line[at[0]:])
		d, isDenial := parseRecord(record)
		if d.Time = time.Unix(seconds, 0); isDenial && !d.Time.Before(begin) && !seen[record] {
			seen[record] = true
			all = append(all, d)
		}
	}
	slices.SortStableFunc(all, func(a, b Denial) int { return a.Time.Compare(b.Time) })
	return all
}

func parseRecord(record string) (Denial, bool) {
	fields := map[string]string{}
	for word := range strings.FieldsSeq(record) {
		if key, value, ok := strings.Cut(word, "="); ok {
			fields[key] = value
		}
	}
	d := Denial{Program: text(fields["comm"]), Object: cmp.Or(text(fields["path"]), text(fields["name"]))}
	if text(fields["apparmor"]) == "DENIED" {
		d.Module, d.Domain = AppArmor, text(fields["profile"])
		d.Access = text(cmp.Or(fields["denied_mask"], fields["capname"], fields["operation"]))
		d.Object = cmp.Or(d.Object, text(fields["class"]))
		return d, true
	}
	asked := access.FindStringSubmatch(record)
	if asked == nil {
		return d, false
	}
	if port := cmp.Or(fields["src"], fields["dest"]); d.Object == "" && strings.HasSuffix(fields["tclass"], "_socket") {
		d.Object = strings.TrimSpace(fields["tclass"] + " " + port)
	}
	d.Module, d.Access, d.Object = SELinux, asked[1], cmp.Or(d.Object, fields["tclass"])
	d.Domain, d.Label, d.Device = typeOf(fields["scontext"]), typeOf(fields["tcontext"]), text(fields["dev"])
	d.Permissive = strings.HasPrefix(fields["permissive"], "1")
	return d, true
}

// text decodes a value. The kernel quotes it, or writes it in hexadecimal if it has a blank or an unusual byte.
func text(value string) string {
	if decoded, err := hex.DecodeString(value); err == nil {
		return string(decoded)
	}
	return strings.Trim(value, `"`)
}

// typeOf a context, which is user:role:type:level.
func typeOf(context string) string {
	if parts := strings.Split(context, ":"); len(parts) > 2 {
		return parts[2]
	}
	return context
}
