package guests

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// CheckFile for a new guest's group, before anything is made.
func CheckFile(name string) error {
	if _, err := os.Lstat(name); err == nil || unix.Access(filepath.Dir(name), unix.W_OK) != nil {
		return failure.Usage("%s exists already, or can't be written; name another file with --out", name)
	}
	return nil
}

// WriteGroup of a new guest, and note the file in its report.
func WriteGroup(name string, documents *v1.Configuration, report *v1.GuestReport) error {
	report.File = name
	report.NextStep = cmp.Or(report.NextStep, "start it: holdfast apply -f "+name)
	return atomicfile.Write(name, config.Export(documents), 0o644)
}
