//go:build linux

// Command vmshell lets vmtest direct a machine from outside, so that a test outlives the machines that it kills. It
// reads lines "NUMBER QUOTED-COMMAND" from a virtio port, runs each in a shell, and answers "NUMBER STATUS
// QUOTED-OUTPUT". With "load" as its first argument it is a program that uses a shared file.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

func main() {
	run := serve
	if len(os.Args) > 1 && os.Args[1] == "load" {
		run = func() error { return load(os.Args[2:]) }
	}
	if err := run(); err != nil {
		fmt.Println("vmshell: failed:", err)
		os.Exit(1)
	}
}

func serve() error {
	if err := exec.Command("/bin/busybox", "--install", "-s", "/bin").Run(); err != nil {
		return err
	}
	port, err := openPort()
	if err != nil {
		return err
	}
	fmt.Println("vmshell: ready")
	for lines := bufio.NewScanner(port); lines.Scan(); {
		var number int
		var command string
		if _, err := fmt.Sscanf(lines.Text(), "%d %q", &number, &command); err != nil {
			return err
		}
		go func() {
			cmd := exec.Command("/bin/sh", "-ec", command)
			cmd.Env = append(os.Environ(), "PATH=/usr/bin:/usr/sbin:/bin")
			out, _ := cmd.CombinedOutput() // the status tells
			fmt.Fprintf(port, "%d %d %q\n", number, cmd.ProcessState.ExitCode(), out)
		}()
	}
	return errors.New("the port has ended")
}

// openPort waits for the kernel to find it.
func openPort() (*os.File, error) {
	for range 600 {
		if ports, _ := filepath.Glob("/dev/vport*"); len(ports) > 0 {
			return os.OpenFile(ports[0], os.O_RDWR, 0)
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil, errors.New("the machine has no virtio port")
}
