package dnsquery

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var DomainName = regexp.MustCompile(`^([\w-]{1,63}\.)*[\w-]{1,63}\.?$`)

func Absolute(name string) string { return strings.TrimSuffix(name, ".") + "." }

// Ask asks one server, without recursion. The resolver of the standard library would read /etc/hosts, and hide
// whose answer it is.
func Ask(ctx context.Context, server, name string, t dnsmessage.Type) (answer dnsmessage.Message, err error) {
	n, err := dnsmessage.NewName(Absolute(name))
	if err != nil {
		return answer, err
	}
	q := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: n, Type: t, Class: dnsmessage.ClassINET}}}
	packed, err := q.Pack()
	if err != nil {
		return answer, err
	}
	err = host.Converse(ctx, "tcp", attr.WithPort(server, "53"), func(c net.Conn) error {
		if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(packed))), packed...)); err != nil {
			return err
		}
		var size uint16
		if err := binary.Read(c, binary.BigEndian, &size); err != nil {
			return err
		}
		b := make([]byte, size)
		if _, err := io.ReadFull(c, b); err != nil {
			return err
		}
		return answer.Unpack(b)
	})
	if err != nil {
		return answer, fmt.Errorf("name server %s: %w", server, err)
	}
	return answer, nil
}

// Ping wants any answer by UDP.
func Ping(ctx context.Context, server string) error {
	root := dnsmessage.Question{Name: dnsmessage.MustNewName("."), Type: dnsmessage.TypeSOA,
		Class: dnsmessage.ClassINET}
	packed, err := (&dnsmessage.Message{Questions: []dnsmessage.Question{root}}).Pack()
	if err != nil {
		return err
	}
	return host.Converse(ctx, "udp", attr.WithPort(server, "53"), func(c net.Conn) error {
		if _, err := c.Write(packed); err != nil {
			return err
		}
		_, err := c.Read(make([]byte, 512))
		return err
	})
}
