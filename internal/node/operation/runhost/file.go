package runhost

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// FileName is that of the records in vold's directory.
const FileName = "operations"

// The file is this line, SHA-256 of the rest, and records with their lengths (docs/formats/operations.md).
const fileHeader = "holdfast-operations-1\n"

// A file keeps the records of one daemon.
type file struct {
	path string
	mu   sync.Mutex
	all  []*v1.RunRecord
}

func openFile(path string) *file {
	f := &file{path: path}
	raw, err := os.ReadFile(path)
	if err == nil {
		f.all, err = decode(raw)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		slog.Warn("earlier operations are not resumed", "file", path, "error", err)
	}
	return f
}

func (f *file) Records(context.Context) ([]*v1.RunRecord, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all, nil
}

// Put succeeds even if the disk is full or broken, since that must not stop a takeover.
func (f *file) Put(_ context.Context, r *v1.RunRecord) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, refused := state.WithRun(f.all, r)
	if refused != nil {
		return refused
	}
	f.all = all
	if f.path == "" {
		return nil
	}
	if err := atomicfile.Write(f.path, encode(all), 0o600); err != nil {
		// With the old file, the next daemon would resume what has ended.
		slog.Warn("operations will not survive this daemon", "error", errors.Join(err, os.Remove(f.path)))
	}
	return nil
}

func encode(all []*v1.RunRecord) []byte {
	var body []byte
	for _, r := range all {
		body = protowire.AppendBytes(body, state.Marshal(r))
	}
	sum := sha256.Sum256(body)
	return slices.Concat([]byte(fileHeader), sum[:], body)
}

func decode(raw []byte) (all []*v1.RunRecord, _ error) {
	rest, ok := bytes.CutPrefix(raw, []byte(fileHeader))
	if !ok || len(rest) < sha256.Size || [sha256.Size]byte(rest) != sha256.Sum256(rest[sha256.Size:]) {
		return nil, errors.New("it is damaged, or of a newer release")
	}
	for body := rest[sha256.Size:]; len(body) > 0; {
		one, n := protowire.ConsumeBytes(body)
		r := &v1.RunRecord{}
		if err := errors.Join(protowire.ParseError(n), proto.Unmarshal(one, r)); err != nil {
			return nil, err
		}
		all = append(all, r)
		body = body[n:]
	}
	return all, nil
}
