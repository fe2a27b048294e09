package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ownNode is where a Node.js goes that the system does not have.
const ownNode = "bin/nodejs"

// nodeFits: the Node.js in PATH runs Vite, which asks for 20.19 or 22.12.
func nodeFits(ctx context.Context) bool {
	out, err := exec.CommandContext(ctx, "node", "--version").Output()
	var major, minor int
	if _, scanErr := fmt.Sscanf(string(out), "v%d.%d", &major, &minor); err != nil || scanErr != nil {
		return false
	}
	return found("npm") && (major == 20 && minor >= 19 || major == 22 && minor >= 12 || major > 22)
}

// provideNode puts a Node.js that fits into PATH. Debian 13 and conda-forge have one.
func provideNode(ctx context.Context) error {
	if nodeFits(ctx) {
		return nil
	}
	dir, err := filepath.Abs(ownNode)
	if err != nil {
		return err
	}
	switch {
	case found(dir + "/bin/node"):
	case found("micromamba"):
		if err := fromCondaForge(ctx, dir, "nodejs>=22.12"); err != nil {
			return err
		}
	case os.Geteuid() == 0 && isDebian12():
		if err := unpackNode(ctx, dir); err != nil {
			return err
		}
	default:
		if err := install(ctx, []need{{"node", "nodejs"}, {"npm", "npm"}}); err != nil {
			return err
		}
	}
	if err := os.Setenv("PATH", dir+"/bin:"+os.Getenv("PATH")); err != nil || nodeFits(ctx) {
		return err
	}
	return errors.New("the console's tests need Node.js 20.19 or 22.12 or later, which this system's packages lack: " +
		"install it or micromamba, or run this as root on Debian 12 or 13")
}

func isDebian12() bool {
	version, err := os.ReadFile("/etc/debian_version")
	return err == nil && strings.HasPrefix(string(version), "12.")
}

//go:embed nodejs.sh
var unpackScript string

// unpackNode puts the Node.js of Debian 13 into dir, and leaves the system's own as it is.
func unpackNode(ctx context.Context, dir string) error {
	if err := install(ctx, []need{{"mmdebstrap", "mmdebstrap"}, {"patchelf", "patchelf"}, {"gcc", "gcc"}}); err != nil {
		return err
	}
	fmt.Println("unpacking the Node.js of Debian 13 into", ownNode)
	if out, err := exec.CommandContext(ctx, "sh", "-c", unpackScript, "nodejs.sh", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("can't unpack the Node.js of Debian 13: %w\n%s", err, out)
	}
	return nil
}

// consolePackages installs what builds and tests the console.
func consolePackages(ctx context.Context) error {
	if err := provideNode(ctx); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "npm", "ci", "--prefer-offline")
	cmd.Dir = "console"
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("npm ci: %w\n%s", err, out)
	}
	return nil
}
