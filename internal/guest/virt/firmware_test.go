package virt

import (
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestFirmware(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/vars", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const tpm = `<devices><tpm><backend type="%s">%s</backend></tpm></devices>`
	for _, c := range []struct{ text, lacks, left string }{
		{},
		{text: `<os><nvram template="/no/such">DIR/vars</nvram></os>`, left: "UEFI variables in " + dir},
		{text: `<os><nvram template="/no/such">DIR/new</nvram></os>`, lacks: "no /no/such", left: "UEFI"},
		{text: `<os><nvram template="DIR/vars">DIR/shared</nvram></os>`},
		{text: `<os><nvram>/no/shared</nvram></os>`, lacks: "no /no"},
		{text: fmt.Sprintf(tpm, "emulator", ""), left: "TPM's state in " + defaultTPMState},
		{text: fmt.Sprintf(tpm, "emulator", `<source type="dir" path="/shared"/>`)},
		{text: fmt.Sprintf(tpm, "passthrough", "")},
	} {
		var def definition
		text := "<domain>" + strings.ReplaceAll(c.text, "DIR", dir) + "</domain>"
		if err := xml.Unmarshal([]byte(text), &def); err != nil {
			t.Fatal(err)
		}
		err := errors.Join(def.checkFirmware()...)
		if (err == nil) != (c.lacks == "") || !strings.Contains(fmt.Sprint(err), c.lacks) {
			t.Errorf("%s lacks: %v", text, err)
		}
		left := def.leftBehind(func(path string) bool { return !strings.HasSuffix(path, "/shared") })
		if (left == "") != (c.left == "") || !strings.Contains(left, c.left) {
			t.Errorf("%s leaves %q behind", text, left)
		}
	}
}
