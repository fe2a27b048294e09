//go:build linux

package vold

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// shell runs a script in the machine's directory.
func (k keyHost) shell(script string) {
	k.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = k.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		k.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// outlivesServer follows a volume whose key command needs a server. start returns what stops that.
func (k keyHost) outlivesServer(way string, start func() (stop func()), enrol, command string) {
	stop := start()
	k.shell(enrol)
	k.command(way, command)
	k.create(encrypted("v", 2, way))
	k.boot()
	k.expect("v", readMarker("0 4M"))
	stop()
	k.crash()
	k.expect("v", readMarker("0 4M"))
	k.boot()
	k.isLocked("key command " + way + ": exit status")
	defer start()()
	k.until("the volume is unlocked", func() bool { return k.volume("g/v").Encryption.Locked == "" })
	k.expect("v", readMarker("0 4M"))
}

func TestKeyFromTPM(t *testing.T) {
	k := newKeyHost(t)
	socket := filepath.Join(k.dir, "tpm")
	start := func() func() {
		tpm := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+k.dir, "--flags",
			"not-need-init,startup-clear", "--server", "type=unixio,path="+socket,
			"--ctrl", "type=unixio,path="+socket+".ctrl")
		k.must(tpm.Start())
		stop := func() { _ = tpm.Process.Kill(); _ = tpm.Wait() }
		t.Cleanup(stop)
		k.answers(socket + ".ctrl")
		return stop
	}
	device := "--tpm2-device=swtpm:path=" + socket
	// For a real TPM the kernel ends the sessions that a program leaves.
	endSessions := "tpm2_flushcontext --loaded-session --tcti swtpm:path=" + socket + "; "
	k.outlivesServer("tpm", start,
		"head -c 32 /dev/urandom | systemd-creds encrypt --with-key=tpm2 --name=holdfast "+device+" - tpm.cred",
		endSessions+"exec systemd-creds decrypt --name=holdfast "+device+" ../tpm.cred -")
}

func TestKeyFromTang(t *testing.T) {
	k := newKeyHost(t)
	keys, address := filepath.Join(k.dir, "tang"), addressOf("n7")+":0"
	k.must(os.Mkdir(keys, 0o700))
	k.shell("/usr/libexec/tangd-keygen tang")
	start := func() func() {
		l, err := net.Listen("tcp", address)
		k.must(err)
		address = l.Addr().String()
		k.must(os.WriteFile(filepath.Join(k.dir, "pin"), fmt.Appendf(nil, `{"url":"http://%s"}`, address), 0o600))
		go serveTang(l, keys)
		return func() { l.Close() }
	}
	k.outlivesServer("tang", start,
		`head -c 32 /dev/urandom | no_proxy='*' clevis encrypt tang "$(cat pin)" -y >tang.jwe`,
		"no_proxy='*' exec clevis decrypt <../tang.jwe")
}

// serveTang starts a server for each connection, as its socket unit does.
func serveTang(l net.Listener, keys string) {
	for c, err := l.Accept(); err == nil; c, err = l.Accept() {
		go func() {
			defer c.Close()
			if socket, err := c.(*net.TCPConn).File(); err == nil {
				defer socket.Close()
				tangd := exec.Command("/usr/libexec/tangd", keys)
				tangd.Stdin, tangd.Stdout = socket, socket
				_ = tangd.Run() // its client reports a failure
			}
		}()
	}
}
