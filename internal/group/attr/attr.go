package attr

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// FaultOf an attribute's value.
func FaultOf(attribute, format string, args ...any) error {
	return fmt.Errorf("%s: %w", attribute, fmt.Errorf(format, args...))
}

func CheckValue(k v1.AttributeKind, v string) error {
	switch k {
	case v1.AttributeKind_ATTRIBUTE_KIND_INTEGER:
		if _, err := strconv.ParseInt(v, 10, 64); err != nil {
			return fmt.Errorf("%q is not a whole number", v)
		}
	case v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN:
		if v != "true" && v != "false" {
			return fmt.Errorf("%q is neither true nor false", v)
		}
	case v1.AttributeKind_ATTRIBUTE_KIND_DURATION:
		if d, err := time.ParseDuration(v); err != nil || d < 0 {
			return fmt.Errorf("%q is not a duration such as 30s or 1m30s", v)
		}
	case v1.AttributeKind_ATTRIBUTE_KIND_COMMAND:
		_, err := SplitCommand(v)
		return err
	case v1.AttributeKind_ATTRIBUTE_KIND_PATH:
		if !filepath.IsAbs(v) || strings.ContainsRune(v, 0) {
			return fmt.Errorf("%q is not an absolute path", v)
		}
	case v1.AttributeKind_ATTRIBUTE_KIND_LIST:
		_, err := shellwords.Split(v)
		return err
	case v1.AttributeKind_ATTRIBUTE_KIND_MAP:
		_, err := Variables(v)
		return err
	case v1.AttributeKind_ATTRIBUTE_KIND_PREFIX:
		if _, err := netip.ParsePrefix(v); err != nil {
			return fmt.Errorf("%q is not an address with prefix length such as 10.0.0.9/24 or 2001:db8::9/64", v)
		}
	}
	return nil
}

// Short forms for the tables of attributes and limits.
const (
	Text     = v1.AttributeKind_ATTRIBUTE_KIND_STRING
	Integer  = v1.AttributeKind_ATTRIBUTE_KIND_INTEGER
	List     = v1.AttributeKind_ATTRIBUTE_KIND_LIST
	Map      = v1.AttributeKind_ATTRIBUTE_KIND_MAP
	Boolean  = v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN
	Duration = v1.AttributeKind_ATTRIBUTE_KIND_DURATION
	Command  = v1.AttributeKind_ATTRIBUTE_KIND_COMMAND
	Path     = v1.AttributeKind_ATTRIBUTE_KIND_PATH
	Prefix   = v1.AttributeKind_ATTRIBUTE_KIND_PREFIX
)

func Seconds(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Second) }

// ParseDuration of an attribute that was checked; 0 if it is empty.
func ParseDuration(s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		return 0
	}
	return d
}

// Words are the words of a list that was checked.
func Words(s string) []string {
	all, _ := shellwords.Split(s)
	return all
}

// Number of an attribute that was checked; 0 if it is empty.
func Number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}
