package nvram

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// QEMU talks to swtpm over a control channel, on which it also passes a socket for the guest's commands. The keeper
// stands in both, so that it can hold each answer back until the state is saved (S3).

// FindTPM returns the path of swtpm.
func FindTPM() (string, error) {
	for _, name := range []string{"swtpm", "/usr/bin/swtpm"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("this node has no swtpm: install " + distro.Package("swtpm"))
}

// A relay carries the messages between QEMU and swtpm.
type relay struct {
	// save comes before each answer to the guest, and migrating before QEMU reads or writes the TPM's whole state.
	save, migrating func() error
	ended           chan<- error
}

// The orders of swtpm's control channel by which QEMU does that: CMD_GET_STATEBLOB and CMD_SET_STATEBLOB.
const getState, setState = "\x00\x00\x00\x0c", "\x00\x00\x00\x0d"

// serveTPM starts swtpm, and listens for QEMU. r.ended gets nil when one of them ends in order.
func serveTPM(swtpm string, r relay) (stop func(), err error) {
	control, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: TPMSocket})
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(swtpm, "socket", "--tpm2", "--tpmstate", "dir="+tpmDir+",mode=0600",
		"--ctrl", "type=unixio,clientfd=3")
	cmd.ExtraFiles, cmd.Stdout, cmd.Stderr = []*os.File{theirs}, os.Stderr, os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		err := cmd.Wait()
		if err != nil {
			err = fmt.Errorf("swtpm has ended: %w", err)
		}
		r.ended <- err
	}()
	go func() { r.ended <- r.control(l, control) }()
	return func() { _ = cmd.Process.Kill() }, nil
}

func socketPair() (ours *net.UnixConn, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	ours, err = connOf(fds[0])
	return ours, os.NewFile(uintptr(fds[1]), "swtpm"), err
}

// connOf takes a descriptor over.
func connOf(fd int) (*net.UnixConn, error) {
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close()
	c, err := net.FileConn(f)
	conn, ok := c.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(errors.New("the TPM's channel is no unix socket"), err)
	}
	return conn, nil
}

// control passes QEMU's orders on unchanged, until it hangs up.
func (r relay) control(l *net.UnixListener, swtpm *net.UnixConn) error {
	qemu, err := l.AcceptUnix()
	l.Close()
	if err != nil {
		return err
	}
	go func() { _, _ = io.Copy(qemu, swtpm) }() // the end of either is noticed elsewhere
	order, rights := make([]byte, 64<<10), make([]byte, unix.CmsgSpace(4))
	for {
		n, rightsLength, _, _, err := qemu.ReadMsgUnix(order, rights)
		if n == 0 || err != nil {
			return nil
		}
		if code := string(order[:min(n, len(getState))]); code == getState || code == setState {
			if err := r.migrating(); err != nil {
				return err
			}
		}
		if rightsLength > 0 {
			err = r.connect(swtpm, order[:n], rights[:rightsLength])
		} else {
			_, err = swtpm.Write(order[:n])
		}
		if err != nil {
			return fmt.Errorf("swtpm's control channel: %w", err)
		}
	}
}

// connect keeps the socket that QEMU has sent with an order, and gives swtpm another one.
func (r relay) connect(control *net.UnixConn, order, rights []byte) error {
	messages, err := unix.ParseSocketControlMessage(rights)
	if err != nil {
		return err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return err
	}
	guest, err := connOf(fds[0])
	if err != nil {
		return err
	}
	swtpm, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer theirs.Close()
	go func() { r.ended <- r.commands(guest, swtpm) }()
	_, _, err = control.WriteMsgUnix(order, unix.UnixRights(int(theirs.Fd())), nil)
	return err
}

// commands passes the guest's commands on one by one, until QEMU hangs up.
func (r relay) commands(guest, swtpm io.ReadWriter) error {
	buffer := make([]byte, 64<<10)
	for {
		// QEMU writes a command at once, and then waits. Its length is the guest's word, so swtpm judges that.
		n, err := guest.Read(buffer)
		if err != nil {
			return nil
		}
		if _, err := swtpm.Write(buffer[:n]); err != nil {
			return fmt.Errorf("swtpm takes no command: %w", err)
		}
		answer, err := readAnswer(swtpm, buffer)
		if err != nil {
			return fmt.Errorf("swtpm does not answer: %w", err)
		}
		if err := r.save(); err != nil {
			return err
		}
		if _, err := guest.Write(answer); err != nil {
			return nil
		}
	}
}

// readAnswer of a TPM, which begins with a tag of two bytes and its whole length.
func readAnswer(r io.Reader, buffer []byte) ([]byte, error) {
	const headLength = 6
	if _, err := io.ReadFull(r, buffer[:headLength]); err != nil {
		return nil, err
	}
	length := int(binary.BigEndian.Uint32(buffer[2:]))
	if length < headLength || length > len(buffer) {
		return nil, fmt.Errorf("its answer claims %d bytes", length)
	}
	_, err := io.ReadFull(r, buffer[headLength:length])
	return buffer[:length], err
}
