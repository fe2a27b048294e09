package vold

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/linux/keyring"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// keyringSecretName is the file in the run directory whose secret wraps the keys in the kernel. Root in a container
	// may read that keyring, but not this file.
	keyringSecretName = "keyring.secret"
	// maxKeyOutput is how many bytes a key command may print.
	maxKeyOutput = 64 << 10
)

// keyStore has the keys of this machine. It implements [manager.KeyStore].
type keyStore struct {
	*vold
	// protect is called before this process gets a secret. A node without encrypted volumes never pays for that.
	protect func()
}

func (v *vold) newKeyStore() keyStore {
	return keyStore{v, sync.OnceFunc(func() {
		if err := errors.Join(supervise.LockMemory(), supervise.DumpNoMemory()); err != nil {
			v.Log.Warn("keys of volumes may get into swap space or a core dump", "error", err)
		}
	})}
}

func (s keyStore) Random(b []byte) {
	s.protect()
	rand.Read(b)
}

func (s keyStore) clusterKeysPath() string { return filepath.Join(s.StateDir, keywrap.ClusterKeysFile) }

func (s keyStore) ReadClusterKeys() (file []byte, err error) {
	s.loop.Outside(func() {
		if _, err = os.Stat(s.clusterKeysPath()); err == nil {
			s.protect()
			file, err = os.ReadFile(s.clusterKeysPath())
		}
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return file, err
}

func (s keyStore) WriteClusterKeys(file []byte) (err error) {
	s.protect()
	s.loop.Outside(func() { err = atomicfile.Write(s.clusterKeysPath(), file, 0o600) })
	return err
}

func (s keyStore) Run(ctx context.Context, command string) (output []byte, err error) {
	s.protect()
	s.loop.Outside(func() { output, err = runKeyCommand(ctx, filepath.Join(s.KeyCommands, command)) })
	return output, err
}

func runKeyCommand(ctx context.Context, path string) ([]byte, error) {
	if err := checkKeyCommand(path); err != nil {
		return nil, err
	}
	var output, complaint boundedBuffer
	cmd := exec.CommandContext(ctx, path)
	cmd.Dir = filepath.Dir(path)
	cmd.Stdout, cmd.Stderr = &output, &complaint
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	switch {
	case output.overflowed:
		return nil, fmt.Errorf("it prints more than %d KiB", maxKeyOutput>>10)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOEXEC):
		return nil, fmt.Errorf("%s can't be started: begin it with a line such as #!/bin/sh, and save it without a "+
			"byte order mark and with Unix line ends", path)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return nil, fmt.Errorf("%w%s", err, lastWords(complaint.bytes, output.bytes))
	}
	return output.bytes, nil
}

func checkKeyCommand(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("there is no program %s", path)
	case err != nil:
		return err
	case !info.Mode().IsRegular() || info.Mode()&0o100 == 0:
		return fmt.Errorf("%s is no program: run chmod 700 %[1]s", path)
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if info.Mode()&0o022 != 0 || owner != 0 && owner != os.Geteuid() {
		return fmt.Errorf("other users may change %s: run chown root %[1]s and chmod 700 %[1]s", path)
	}
	return nil
}

// lastWords of a command that has failed, for a message. A shell that traces its commands repeats the key there.
func lastWords(complaint, output []byte) string {
	for _, word := range bytes.Fields(output) {
		complaint = bytes.ReplaceAll(complaint, word, []byte(secret.Hidden))
	}
	text := strings.TrimSpace(string(complaint))
	if text == "" {
		return ""
	}
	return ": " + audit.Line(printable.Line(text[strings.LastIndexByte(text, '\n')+1:]))
}

type boundedBuffer struct {
	bytes      []byte
	overflowed bool
}

func (b *boundedBuffer) Write(more []byte) (int, error) {
	if len(b.bytes)+len(more) > maxKeyOutput {
		b.overflowed = true
		return 0, errors.New("too much output")
	}
	b.bytes = append(b.bytes, more...)
	return len(more), nil
}

// keyringSecret returns the secret of this boot, and the prefix of its names in the keyring.
func (s keyStore) keyringSecret() (secret []byte, prefix string, _ error) {
	secret, err := os.ReadFile(filepath.Join(s.RunDir, keyringSecretName))
	sum := sha256.Sum256(secret)
	return secret, fmt.Sprintf("holdfast:%x:", sum[:8]), err
}

func (s keyStore) Remember(key *keywrap.Key) {
	if err := s.remember(key); err != nil {
		s.Log.Warn("the kernel does not keep a volume's key: if vold and iod both restart, it must be unlocked anew",
			"error", err)
	}
}

func (s keyStore) remember(key *keywrap.Key) error {
	secret, prefix, err := s.keyringSecret()
	if errors.Is(err, fs.ErrNotExist) {
		secret = make([]byte, keywrap.SecretSize)
		s.Random(secret)
		if err := atomicfile.WriteVolatile(filepath.Join(s.RunDir, keyringSecretName), secret, 0o600); err != nil {
			return err
		}
		secret, prefix, err = s.keyringSecret()
	}
	if err != nil {
		return err
	}
	var salt [keywrap.SaltSize]byte
	s.Random(salt[:])
	wrapped, err := proto.Marshal(keywrap.Wrap(key, "", secret, salt))
	if err != nil {
		return err
	}
	return keyring.Put(prefix+hex.EncodeToString(key.Check()), wrapped)
}

func (s keyStore) Forget(check []byte) {
	_, prefix, err := s.keyringSecret()
	if err == nil {
		err = keyring.Remove(prefix + hex.EncodeToString(check))
	}
	if err != nil {
		s.Log.Warn("the kernel may keep the key of a volume that has left", "error", err)
	}
}

func (s keyStore) Recall() (keys []*keywrap.Key) {
	secret, prefix, err := s.keyringSecret()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	s.protect()
	var all map[string][]byte
	if err == nil {
		all, err = keyring.List(prefix)
	}
	if err != nil {
		s.Log.Warn("the keys that the kernel has kept can't be read", "error", err)
	}
	for name, wrapped := range all {
		w := &recordpb.Wrapping{}
		check, _ := hex.DecodeString(name) // whatever is wrong, it does not unwrap
		_ = proto.Unmarshal(wrapped, w)
		if key, err := keywrap.Unwrap(w, check, secret); err == nil {
			keys = append(keys, key)
		}
	}
	return keys
}
