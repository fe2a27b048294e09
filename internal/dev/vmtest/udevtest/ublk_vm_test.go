//go:build linux && vm

package udevtest

import (
	"os"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// TestUblkNames: udev knows a volume and its partitions, as the other rules need it.
func TestUblkNames(t *testing.T) {
	startUdev(t)
	loop := startLoop(t)
	content := &block.Memory{Loop: loop, Data: image(t, "echo , | sfdisk --quiet --lock $disk")}
	device, err := ublk.Add(fileOf("copy"), content.Info())
	check(t, err, os.MkdirAll(fileOf(""), 0o700), os.WriteFile(fileOf("copy")+"@snapshot", nil, 0o600))
	ended := make(chan struct{})
	_, err = ublk.Serve(device, ublk.Config{Loop: loop, Device: content, Ended: func() { close(ended) }})
	check(t, err, device.Start(os.Getpid()))
	await(t, "the partition", func() bool { _, err := os.Stat(device.Path() + "p1"); return err == nil })
	settle(t)
	for _, path := range []string{device.Path(), device.Path() + "p1"} {
		properties := sh(t, "udevadm info --query=property "+path)
		for _, want := range []string{"HOLDFAST_VOLUME=" + fileOf("copy"), "HOLDFAST_SNAPSHOT=1"} {
			if !strings.Contains(properties, want) {
				t.Errorf("%s lacks %s:\n%s", path, want, properties)
			}
		}
	}
	check(t, device.Remove())
	<-ended
	if name := ublk.Name(device.Path()); name != "" {
		t.Errorf("the next device of that number would be %s", name)
	}
}
