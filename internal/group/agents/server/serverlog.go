package server

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// logMarks are the sizes of log files at one moment. They keep the lines of earlier runs out of an explanation.
type logMarks map[string]int64

func markLogs(files []string) logMarks {
	marks := logMarks{}
	for _, file := range files {
		marks[file] = 0
		if st, err := os.Stat(file); err == nil {
			marks[file] = st.Size()
		}
	}
	return marks
}

// since is what has been written after the marks, as far as it can be read.
func (m logMarks) since() string {
	var all []string
	for _, file := range slices.Sorted(maps.Keys(m)) {
		all = append(all, readFrom(file, m[file]))
	}
	return strings.Join(all, "\n")
}

// readFrom follows no link and opens no device: the server's user may own the directory.
func readFrom(file string, offset int64) string {
	if st, err := os.Lstat(file); err != nil || !st.Mode().IsRegular() {
		return ""
	}
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return ""
	}
	if st.Size() < offset { // it was rotated or cut
		offset = max(0, st.Size()-host.TailSize)
	}
	b, _ := io.ReadAll(io.NewSectionReader(f, max(offset, st.Size()-host.LogSize), host.LogSize))
	return string(b)
}

// openLogs are the service's log and the files that a process of it has open for writing.
func (s Served) openLogs(pid int) []string {
	logs := []string{s.LogFile()}
	for file, link := range openFiles(pid) {
		// The link has the mode of the descriptor.
		if st, err := os.Lstat(link); err == nil && st.Mode()&0o200 != 0 && strings.HasPrefix(file, "/") {
			logs = append(logs, file)
		}
	}
	return logs
}

// startLogs are the files to which a start may write.
func (s Served) startLogs(ctx context.Context) []string {
	if s.server.logs == nil {
		return []string{s.LogFile()}
	}
	return append(s.server.logs(ctx, s), s.LogFile())
}

// logNoise is what stands before the message in a line: times, levels and process numbers.
var logNoise = regexp.MustCompile(`^(\s|\[[^]]*\]|\(\d+\) :|\d+#\d+:|\d\d[\w/:.-]*\s|\d+\s|nginx:)+`)

// complaints are the first lines of a log that tell of an error. Later ones only tell what followed from it.
func complaints(pattern *regexp.Regexp, log string) string {
	const most = 3
	var said []string
	for line := range strings.Lines(log) {
		if !pattern.MatchString(line) || strings.HasPrefix(line, host.StartMark) {
			continue
		}
		line = host.LastLines(printable.Output([]byte(logNoise.ReplaceAllString(line, ""))))
		if line != "" && !slices.Contains(said, line) {
			said = append(said, line)
		}
		if len(said) == most {
			break
		}
	}
	return strings.Join(said, "; ")
}

// withComplaints adds the server's own words to an error.
func (s Served) withComplaints(err error, log string) error {
	if why := complaints(s.server.complaint, log); why != "" {
		return fmt.Errorf("%w: %s", err, why)
	}
	return err
}
