//go:build linux && vm

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Two virtual machines on one wire (make test-vm): n1 with a watchdog and the service in one, n2 and n3 in the
// other. What n1 runs can't be stopped by anybody but the watchdog. The machine that runs these tests compares the
// moments: n1 must have been reset before its service starts elsewhere.

// TestMain is the program itself for the daemons, and for the commands below.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-test.") {
		main()
	}
	os.Exit(m.Run())
}

// Timers of internal/dev/vmtest/cluster.yaml: peerinact of 10 s.
const (
	vmLease    = 6 * time.Second
	vmWatchdog = 4 * time.Second
	vmPatience = 2 * time.Minute
)

func busybox(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("/bin/busybox", args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", args, err, out)
	}
}

// node starts one with the state directory that it was given, and returns its guard.
func node(t *testing.T, name, address string, args ...string) *exec.Cmd {
	t.Helper()
	busybox(t, "ip", "address", "add", address+"/24", "dev", "eth0")
	busybox(t, "ip", "link", "set", "eth0", "up")
	log, err := os.Create("/tmp/" + name + ".log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	guard := exec.Command(os.Args[0], append([]string{"guard", "--state-dir", "/state/" + name, "--run-dir", "/run/" + name}, args...)...)
	guard.Stdout, guard.Stderr = log, log
	if err := guard.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			said, _ := os.ReadFile(log.Name())
			fmt.Printf("%s\n%s\n", log.Name(), said)
		}
	})
	return guard
}

// service is what the group runs on this machine. It tells the console when it starts.
func service(t *testing.T, then string) {
	t.Helper()
	script := "/bin/busybox echo 'vmtest: the service starts' > /dev/console\n" + then + "\n"
	if err := os.WriteFile("/service", []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
}

// await until a command of a node shows all that is wanted.
func await(t *testing.T, node string, command []string, want ...string) string {
	t.Helper()
	var out []byte
	for end := time.Now().Add(vmPatience); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		out, _ = exec.Command(os.Args[0], append(command, "--api", "/run/"+node+"/api.sock")...).CombinedOutput()
		missing := 0
		for _, w := range want {
			if !strings.Contains(string(out), w) {
				missing++
			}
		}
		if missing == 0 {
			return string(out)
		}
	}
	t.Fatalf("%v does not show %q:\n%s", command, want, out)
	return ""
}

func events(codes ...string) []string {
	args := []string{"events"}
	for _, c := range codes {
		args = append(args, "--code", c)
	}
	return args
}

// pidOf a daemon, by its subcommand.
func pidOf(t *testing.T, daemon string) int {
	t.Helper()
	all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range all {
		if line, _ := os.ReadFile(path); strings.HasPrefix(string(line), os.Args[0]+"\x00"+daemon+"\x00") {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			if err == nil {
				return pid
			}
		}
	}
	t.Fatalf("no %s runs", daemon)
	return 0
}

// perish waits for the reset that is due.
func perish(t *testing.T, within time.Duration) {
	t.Helper()
	fmt.Printf("vmtest: the machine is to be reset within %v\n", within)
	time.Sleep(vmPatience)
	fmt.Println("vmtest: the machine was not reset")
	t.Fatal("still here")
}

// Guard and clusterd are killed, and nothing restarts them: nobody is left who could stop the service.
func TestVMNodeWithoutGuard(t *testing.T) {
	service(t, "exec /bin/busybox sleep 100000")
	guard := node(t, "n1", "10.9.0.1", "--watchdog", "/dev/watchdog0")
	await(t, "n1", events("watchdog.", "group.online"), "watchdog.armed", "group.online")
	if err := guard.Process.Signal(syscall.SIGSTOP); err != nil { // so that it can't start another clusterd
		t.Fatal(err)
	}
	if err := syscall.Kill(pidOf(t, "clusterd"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := guard.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	perish(t, vmWatchdog)
}

// The network fails, so that the lease ends; and the service hangs in the kernel, so that no signal ends it.
func TestVMNodeThatCannotStop(t *testing.T) {
	// The disk has answered for 10 MiB and then answers no more.
	service(t, "/bin/busybox dd if=/dev/vda of=/dev/null bs=64k iflag=direct")
	node(t, "n1", "10.9.0.1", "--watchdog", "/dev/watchdog0")
	await(t, "n1", events("watchdog.", "group.online"), "watchdog.armed", "group.online")
	busybox(t, "ip", "link", "set", "eth0", "down")
	perish(t, vmLease+vmWatchdog)
}

// The other two nodes: they take over once the watchdog of n1 must have done its work.
func TestVMSurvivors(t *testing.T) {
	service(t, "exec /bin/busybox sleep 100000")
	node(t, "n2", "10.9.0.2")
	node(t, "n3", "10.9.0.3")
	await(t, "n2", events("group.online"), "web is online on n1")
	said := await(t, "n2", events("watchdog.", "node.", "group.online"), "n1 was evicted", "n1 is proven to run nothing", "web is online on n")
	fmt.Print(said)
	await(t, "n2", events("group.online"), "web is online on n2")
}
