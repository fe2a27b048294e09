package lab

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// hear waits for a datagram, until 300 ms after its standard input has ended.
func hear(addr string) {
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("ready")
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = c.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
	}()
	if _, _, err := c.ReadFrom(make([]byte, 10)); err != nil {
		fmt.Println("-")
		return
	}
	fmt.Println("heard")
}

// heard says whether a datagram to addr, an address of a node, comes through.
func heard(t *testing.T, l *Lab, from, to, addr string) bool {
	t.Helper()
	hear := l.Command(t.Context(), l.rec.Binary, "lab", "hear", addr+":9999")
	in, err := hear.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out, err := hear.StdoutPipe()
	if err == nil {
		err = l.StartOn(to, hear)
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() != "ready" {
		t.Fatalf("%s can't listen: %s", to, lines.Text())
	}
	if _, err := l.Output(t.Context(), from, "bash", "-c", "echo x > /dev/udp/"+addr+"/9999"); err != nil {
		t.Fatal(err)
	}
	in.Close() // the time to start the sender does not count
	lines.Scan()
	said := lines.Text()
	_ = hear.Wait()
	return said == "heard"
}
