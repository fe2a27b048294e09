package virt

import (
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"slices"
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
		{text: fmt.Sprintf(tpm, "emulator", ""), left: "TPM's state in " + defaultTPMState + "/uuid"},
		{text: `<os><nvram type="file"> <source file="DIR/vars"/> </nvram></os>`, left: "UEFI variables in " + dir},
		{text: `<os firmware="efi"/>`, left: "UEFI variables in " + defaultVariables},
		{text: `<os firmware="efi"><loader stateless="yes"/></os>`},
		{text: `<os firmware="efi"><nvram type="network"> <source protocol="nbd"/> </nvram></os>`},
		{text: `<os firmware="efi"/>` + fmt.Sprintf(tpm, "emulator", ""), left: "nvram and its TPM's state"},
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
		isShared := func(m Memory) bool { return strings.HasSuffix(m.Path, "/shared") }
		left := Describe(slices.DeleteFunc(def.memories("uuid"), isShared))
		if (left == "") != (c.left == "") || !strings.Contains(left, c.left) {
			t.Errorf("%s leaves %q behind", text, left)
		}
	}
}
