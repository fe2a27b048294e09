package guardd

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestServiceManagerIsAskedToWait(t *testing.T) {
	address := filepath.Join(t.TempDir(), "notify")
	t.Setenv("NOTIFY_SOCKET", address)
	manager := takeServiceManager()
	if os.Getenv("NOTIFY_SOCKET") != "" {
		t.Error("services would inherit the socket")
	}
	if manager.extend(time.Minute, "") {
		t.Error("a manager that does not listen counts as waiting")
	}
	socket, err := net.ListenPacket("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if !manager.extend(time.Minute, "db stops") {
		t.Fatal("nothing was sent")
	}
	message := make([]byte, 256)
	n, _, err := socket.ReadFrom(message)
	if want := "EXTEND_TIMEOUT_USEC=90000000\nSTATUS=db stops"; string(message[:n]) != want {
		t.Errorf("%q, %v; want %q", message[:n], err, want)
	}
}
