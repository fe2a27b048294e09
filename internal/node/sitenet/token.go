package sitenet

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

const (
	tokenPrefix = "holdfast-site-1."
	checkSize   = 4
	// MostAddresses of one site.
	MostAddresses = 512
)

// FormatToken returns what a person carries to the other site.
func FormatToken(t *sitespb.Token) (string, error) {
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(t)
	sum := sha256.Sum256(body)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(body, sum[:checkSize]...)), err
}

// ParseToken ignores a byte order mark, and the line breaks that terminals and mail programs add.
func ParseToken(text string) (*sitespb.Token, error) {
	text = strings.Join(strings.Fields(strings.TrimPrefix(text, "\ufeff")), "")
	encoded, isToken := strings.CutPrefix(text, tokenPrefix)
	if !isToken {
		return nil, fmt.Errorf("this is no token of holdfast site join: those begin with %s", tokenPrefix)
	}
	damaged := errors.New("the token is damaged or cut off: copy it again")
	raw, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(raw) < checkSize {
		return nil, damaged
	}
	body, check := raw[:len(raw)-checkSize], raw[len(raw)-checkSize:]
	t := &sitespb.Token{}
	if sum := sha256.Sum256(body); !bytes.Equal(sum[:checkSize], check) || proto.Unmarshal(body, t) != nil {
		return nil, damaged
	}
	if len(t.GetKey()) != ed25519.PublicKeySize {
		return nil, damaged
	}
	return t, CheckSite(t.GetName(), t.GetAddresses())
}

var (
	clusterName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,62}$`)
	hostName    = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,252}$`)
)

// CheckSite says what is wrong with what another cluster says of itself.
func CheckSite(name string, addresses []string) error {
	if !clusterName.MatchString(name) {
		return fmt.Errorf("%.80q is no name of a cluster", name)
	}
	if len(addresses) == 0 {
		return fmt.Errorf("site %s has no address", name)
	}
	return CheckAddresses(addresses)
}

// CheckAddresses says which of them is neither HOST nor HOST:PORT.
func CheckAddresses(addresses []string) error {
	if len(addresses) > MostAddresses {
		return fmt.Errorf("a site has at most %d addresses", MostAddresses)
	}
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(Endpoint(address))
		number, portErr := strconv.ParseUint(port, 10, 16)
		_, ipErr := netip.ParseAddr(host)
		if portErr != nil || number == 0 || ipErr != nil && !hostName.MatchString(host) {
			return fmt.Errorf("%.80q is no address: write HOST or HOST:PORT, and [IPV6]:PORT", address)
		}
	}
	return nil
}

// Endpoint is an address with its port.
func Endpoint(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(Port))
}
