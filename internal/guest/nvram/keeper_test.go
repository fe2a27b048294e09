package nvram

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Commands of a TPM 2.0. The last three are for four bytes of its memory, with the owner's empty password.
const (
	owner, index = "\x40\x00\x00\x01", "\x01\x50\x00\x01"
	password     = "\x00\x00\x00\x09\x40\x00\x00\x09\x00\x00\x00\x00\x00"

	startup  = "\x80\x01\x00\x00\x00\x0c\x00\x00\x01\x44\x00\x00"
	nvDefine = "\x80\x02\x00\x00\x00\x2d\x00\x00\x01\x2a" + owner + password + "\x00\x00\x00\x0e" + index +
		"\x00\x0b\x02\x02\x00\x02\x00\x00\x00\x04"
	nvWrite = "\x80\x02\x00\x00\x00\x27\x00\x00\x01\x37" + owner + index + password + "\x00\x04" + "key1\x00\x00"
	nvRead  = "\x80\x02\x00\x00\x00\x23\x00\x00\x01\x4e" + owner + index + password + "\x00\x04\x00\x00"
)

// Orders of swtpm's control channel.
const setDataFD, switchOn = "\x00\x00\x00\x10", "\x00\x00\x00\x02\x00\x00\x00\x00"

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it has not happened: " + what)
		}
	}
}

// startKeeper on the state of a volume, in a new directory.
func startKeeper(t *testing.T, volume, swtpm string) (stop func()) {
	state, err := load(volume)
	must(t, err)
	t.Chdir(t.TempDir())
	must(t, state.Unpack("."))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Keep(ctx, volume, swtpm) }()
	stop = sync.OnceFunc(func() { cancel(); must(t, <-ended) })
	t.Cleanup(stop)
	eventually(t, "the keeper is ready", func() bool { _, err := os.Stat(ReadyFile); return err == nil })
	return stop
}

// A fakeQEMU has both channels to a TPM.
type fakeQEMU struct {
	t                 *testing.T
	control, commands *net.UnixConn
}

func connect(t *testing.T) fakeQEMU {
	control, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: TPMSocket})
	must(t, err)
	commands, theirs, err := socketPair()
	must(t, err)
	defer theirs.Close()
	t.Cleanup(func() { control.Close(); commands.Close() })
	q := fakeQEMU{t, control, commands}
	q.order(setDataFD, unix.UnixRights(int(theirs.Fd())))
	return q
}

func (q fakeQEMU) order(order string, rights []byte) {
	_, _, err := q.control.WriteMsgUnix([]byte(order), rights, nil)
	must(q.t, err)
	var code [4]byte
	if _, err := io.ReadFull(q.control, code[:]); err != nil || code != [4]byte{} {
		q.t.Fatalf("order %x: %x, %v", order, code, err)
	}
}

func (q fakeQEMU) ask(command string) []byte {
	_, err := q.commands.Write([]byte(command))
	must(q.t, err)
	answer, err := readAnswer(q.commands, make([]byte, 4096))
	must(q.t, err)
	return answer
}

func findTPM(t *testing.T) string {
	swtpm, err := FindTPM()
	if err != nil {
		t.Skip(err)
	}
	return swtpm
}

// S3 and S4, with the real swtpm.
func TestAnsweredWriteIsOnTheVolume(t *testing.T) {
	swtpm, volume := findTPM(t), emptyVolume(t)
	must(t, Format(volume, State{Variables: []byte("variables")}))
	blank := read(t, volume)
	stop := startKeeper(t, volume, swtpm)
	q := connect(t)
	q.ask(startup) // QEMU's probe
	q.order(switchOn, nil)
	if !bytes.Equal(read(t, volume), blank) {
		t.Error("the volume was written before the guest ran")
	}
	for _, command := range []string{startup, nvDefine, nvWrite} {
		q.ask(command)
	}
	atPowerCut := read(t, volume)
	if _, err := FromFiles(nil, read(t, tpmFile)); err != nil {
		t.Errorf("swtpm's own file can't be taken in: %v", err)
	}
	stop()

	other := emptyVolume(t)
	must(t, os.WriteFile(other, atPowerCut, 0o600))
	startKeeper(t, other, swtpm)
	q = connect(t)
	q.order(switchOn, nil)
	q.ask(startup)
	if answer := q.ask(nvRead); !bytes.Contains(answer, []byte("key1")) {
		t.Errorf("the TPM answers %x", answer)
	}
}

// S3.
func TestNoAnswerWithoutASave(t *testing.T) {
	type channel struct {
		io.Reader
		io.Writer
	}
	var answers bytes.Buffer
	broken := errors.New("the volume is gone")
	err := relay{save: func() error { return broken }}.commands(
		channel{bytes.NewBufferString(nvWrite), &answers},
		channel{bytes.NewBufferString("\x80\x01\x00\x00\x00\x0a\x00\x00\x00\x00"), io.Discard})
	if !errors.Is(err, broken) || answers.Len() > 0 {
		t.Errorf("the guest gets %x: %v", answers.Bytes(), err)
	}
}

func TestVariablesAreSaved(t *testing.T) {
	volume := emptyVolume(t)
	must(t, Format(volume, State{Variables: []byte("old"), TPM: []byte("not in use")}))
	stop := startKeeper(t, volume, "")
	flash, err := os.OpenFile(VariablesFile, os.O_WRONLY, 0)
	must(t, err)
	defer flash.Close()
	has := func(variables string) bool {
		s, _ := load(volume) // it may meet a save
		return string(s.Variables) == variables && string(s.TPM) == "not in use"
	}
	_, err = flash.WriteAt([]byte("new"), 0)
	must(t, err)
	eventually(t, "they are saved while the guest runs", func() bool { return has("new") })
	_, err = flash.WriteAt([]byte("end"), 0)
	must(t, err)
	if stop(); !has("end") {
		t.Error("the last change is lost")
	}
}

// S5.
func TestVariablesWithoutHeaderAreNotSaved(t *testing.T) {
	// The header of OVMF's variables has 72 bytes. Its checksum follows its length.
	whole := make([]byte, blockSize)
	copy(whole[flashSignatureAt:], flashSignature+"\x00\x00\x00\x00\x48\x00\x03\x71")
	for name, c := range map[string]struct {
		at    int64
		saves bool
	}{
		"a variable changes":        {200, true},
		"the signature is erased":   {flashSignatureAt, false},
		"the header is not yet all": {56, false},
	} {
		t.Run(name, func(t *testing.T) {
			volume := emptyVolume(t)
			must(t, Format(volume, State{Variables: whole}))
			stop := startKeeper(t, volume, "")
			flash, err := os.OpenFile(VariablesFile, os.O_WRONLY, 0)
			must(t, err)
			defer flash.Close()
			_, err = flash.WriteAt([]byte("\xfe\xfe"), c.at)
			must(t, err)
			stop()
			s, err := load(volume)
			must(t, err)
			if saved := !bytes.Equal(s.Variables, whole); saved != c.saves {
				t.Errorf("saved: %v", saved)
			}
		})
	}
}

// S2 and S4. The test writes swtpm's file itself, since only newer versions do so at the end.
func TestLastSaveOfTheTPM(t *testing.T) {
	const getPermanent = getState + "\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00"
	runs := func(q fakeQEMU) { q.ask(startup) }
	leaves := func(q fakeQEMU) { q.order(getPermanent, nil) }
	isReceived := func(q fakeQEMU) { must(q.t, os.WriteFile(ReceivedFile, nil, 0o600)) }
	for name, c := range map[string]struct {
		steps []func(fakeQEMU)
		saves bool
	}{
		"it has run":         {[]func(fakeQEMU){runs}, true},
		"it has not arrived": {nil, false},
		"it has arrived":     {[]func(fakeQEMU){isReceived}, true},
		"it has left":        {[]func(fakeQEMU){isReceived, runs, leaves}, false},
		"it has stayed":      {[]func(fakeQEMU){runs, leaves, runs}, true},
	} {
		t.Run(name, func(t *testing.T) {
			swtpm, volume := findTPM(t), emptyVolume(t)
			must(t, Format(volume, State{}))
			stop := startKeeper(t, volume, swtpm)
			q := connect(t)
			q.ask(startup) // QEMU's probe
			q.order(switchOn, nil)
			for _, step := range c.steps {
				step(q)
			}
			must(t, os.WriteFile(tpmFile, []byte("shut down"), 0o600))
			stop()
			s, err := load(volume)
			must(t, err)
			if saved := string(s.TPM) == "shut down"; saved != c.saves {
				t.Errorf("saved: %t", saved)
			}
		})
	}
}
