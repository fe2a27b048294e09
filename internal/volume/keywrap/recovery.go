package keywrap

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	recoveryPrefix = "HFRK1"
	recoverySum    = 3
	// recoveryLength is how many characters follow the prefix, in groups of recoveryGroup.
	recoveryLength = (SecretSize + recoverySum) * 8 / 5
	recoveryGroup  = 8
)

// crockford has no I, L, O and U, so that a key can be typed from paper.
var crockford = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

var (
	misread = strings.NewReplacer("O", "0", "I", "1", "L", "1", "-", "", " ", "", "\t", "", "\r", "", "\n", "")
	// recoveryText may stand among other words, as in the saved output of a command.
	recoveryText = regexp.MustCompile(fmt.Sprintf(`%s((?:[-\s]*[0-9A-Z]){0,%d})`, recoveryPrefix, recoveryLength))
)

// FormatRecovery writes the secret of a recovery key for people.
func FormatRecovery(secret [SecretSize]byte) string {
	sum := sha256.Sum256(secret[:])
	text := recoveryPrefix
	digits := crockford.AppendEncode(nil, append(secret[:], sum[:recoverySum]...))
	for group := range slices.Chunk(digits, recoveryGroup) {
		text += "-" + string(group)
	}
	return text
}

// ParseRecovery returns the secret of the recovery key in a text. Its errors quote nothing of that.
func ParseRecovery(text string) ([]byte, error) {
	if strings.ContainsRune(text, 0) {
		return nil, errors.New("the recovery key is in UTF-16, or is no text: save it as UTF-8")
	}
	found := recoveryText.FindAllStringSubmatch(strings.ToUpper(text), -1)
	if len(found) == 0 {
		return nil, fmt.Errorf("there is no recovery key: one begins with %s-", recoveryPrefix)
	}
	if len(found) > 1 {
		return nil, fmt.Errorf("there are %d recovery keys: give only that of this volume", len(found))
	}
	digits := misread.Replace(found[0][1])
	if len(digits) < recoveryLength {
		return nil, fmt.Errorf("the recovery key is cut short: it has %d of %d characters", len(digits), recoveryLength)
	}
	raw, err := crockford.DecodeString(digits)
	if err == nil {
		sum := sha256.Sum256(raw[:SecretSize])
		if bytes.Equal(raw[SecretSize:], sum[:recoverySum]) {
			return raw[:SecretSize], nil
		}
	}
	return nil, errors.New("the recovery key has a typing error: compare it with the original")
}
