// Package cloudinit makes the disk from which cloud-init's NoCloud source configures a new guest.
package cloudinit

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A Seed is what one guest is told. All but its name may be empty.
type Seed struct {
	Hostname string
	// Keys has lines as in authorized_keys.
	Keys, UserData, NetworkConfig []byte
}

const maxSeed = 4 << 20

var (
	// userDataStart has the beginnings that cloud-init acts on; it ignores anything else.
	userDataStart = regexp.MustCompile(`^\s*(?i:#!|#cloud-|#include|#part-handler|## template:|content-type:|mime-)`)
	publicKey     = regexp.MustCompile(`(^| )(ssh|ecdsa|sk)-\S+ AAAA`)
)

// files of the seed. Mistakes are refused here, because a guest that ignores its seed can't be logged in to.
func (s Seed) files() (map[string][]byte, error) {
	if len(s.Keys)+len(s.UserData)+len(s.NetworkConfig) > maxSeed {
		return nil, errors.New("the data for cloud-init have more than 4 MiB")
	}
	if len(s.UserData) > 0 && !userDataStart.Match(s.UserData) && !bytes.HasPrefix(s.UserData, []byte("\x1f\x8b")) {
		return nil, errors.New("cloud-init would ignore the user data: begin them with #cloud-config or #!/bin/sh")
	}
	if first, _, _ := bytes.Cut(s.UserData, []byte("\n")); string(bytes.TrimSpace(first)) == "#cloud-config" {
		if err := yaml.Unmarshal(s.UserData, new(map[string]any)); err != nil {
			return nil, fmt.Errorf("user data: %w", err)
		}
	}
	if err := yaml.Unmarshal(s.NetworkConfig, new(map[string]any)); err != nil {
		return nil, fmt.Errorf("network configuration: %w", err)
	}
	keys := []string{}
	for line := range strings.Lines(string(s.Keys)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if keys = append(keys, line); !publicKey.MatchString(line) {
			return nil, errors.New("the key file has a line that is not a public key; name the file that ends in .pub")
		}
	}
	// A new instance id has cloud-init treat the clone as a new machine. JSON is YAML, too.
	meta, err := json.Marshal(map[string]any{
		"instance-id": s.Hostname + "-" + rand.Text(), "local-hostname": s.Hostname, "public-keys": keys,
	})
	files := map[string][]byte{"meta-data": meta, "user-data": s.UserData}
	if len(s.NetworkConfig) > 0 {
		files["network-config"] = s.NetworkConfig
	}
	return files, err
}

// Image is the content of the disk: an ISO 9660 file system with the label cidata.
func (s Seed) Image(ctx context.Context) ([]byte, error) {
	files, err := s.files()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "holdfast-seed-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return nil, err
		}
	}
	for _, program := range []string{"genisoimage", "xorrisofs", "mkisofs"} {
		image, err := exec.CommandContext(ctx, program, "-quiet", "-J", "-R", "-V", "cidata", dir).Output()
		if exit, failed := errors.AsType[*exec.ExitError](err); failed {
			return nil, fmt.Errorf("%s: %w: %s", program, err, exit.Stderr)
		}
		if !errors.Is(err, exec.ErrNotFound) {
			return image, err
		}
	}
	return nil, errors.New("the data for cloud-init need genisoimage or xorriso; install one of them")
}
