package recipe

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// An image that is copied in the wrong format gives a guest that does not boot.
func TestGuestKnowsTheFormatOrRefuses(t *testing.T) {
	checks := Open(t.TempDir()).Recipes["guest"].GetChecks()
	check := checks[slices.IndexFunc(checks, func(c *v1.RecipeCheck) bool { return c.GetName() == "format" })]
	const notRaw = "is no raw disk"
	for _, c := range []struct{ file, make, want string }{
		{"a.img", "truncate -s 1M", "raw"},
		{"a.qcow2", "image qcow2", "qcow2"},
		{"A.VMDK", "image vmdk", "vmdk"},
		{"a.vhd", "image vpc", "vpc"},
		{"a.img", "image qcow2", notRaw},
		{"a.img", "image vmdk", notRaw},
		{"a.img", "image vpc", notRaw},
		{"a.img", "image vhdx", notRaw},
		{"a.img", "image vdi", notRaw},
		{"a.img", "image qed", notRaw},
		{"a.qcow2", "yes | head -c 1M >b; qemu-img convert -O qcow2 b a.qcow2; truncate -s 600K", "is damaged"},
		{"a.img.gz", "echo | gzip >", "is compressed"},
		{"a.ova", "touch", "is an archive"},
	} {
		const image = `image() { qemu-img create -q -f "$1" "$2" 1M; }`
		cmd := exec.Command("sh", "-euc", image+"\n"+c.make+" "+c.file+"\n"+check.GetScript())
		cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "from="+c.file)
		out, err := cmd.CombinedOutput()
		said := strings.TrimSpace(string(out))
		if err == nil && said != c.want || err != nil && !strings.Contains(said, c.file+" "+c.want) {
			t.Errorf("%s by %q: %q, want %q: %v", c.file, c.make, said, c.want, err)
		}
	}
}
