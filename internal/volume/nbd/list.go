package nbd

import (
	"errors"
	"io"
)

// Listed is an export that a server tells of.
type Listed struct{ Name, Description string }

// List asks a server what it has, on a connection where [StartTLS] has been done. Nothing else can be done on it afterwards.
func List(rw io.ReadWriter) (list []Listed, err error) {
	const most = 10_000
	if _, err := rw.Write(be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, magicOption), optList), 0)); err != nil {
		return nil, err
	}
	for range most {
		head := make([]byte, 20)
		if _, err := io.ReadFull(rw, head); err != nil {
			return nil, err
		}
		kind, length := be.Uint32(head[12:]), be.Uint32(head[16:])
		if be.Uint64(head) != magicReply || be.Uint32(head[8:]) != optList || length > mostOption {
			return nil, errors.New("the server's answer is invalid")
		}
		data := make([]byte, length)
		if _, err := io.ReadFull(rw, data); err != nil {
			return nil, err
		}
		switch kind {
		case repAck:
			_, err := rw.Write(be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, magicOption), optAbort), 0))
			return list, err
		case repServer:
			name, rest, ok := text(data)
			if !ok {
				return nil, errors.New("the server's answer is invalid")
			}
			list = append(list, Listed{name, string(rest)})
		default:
			return nil, ErrRefused
		}
	}
	return nil, errors.New("the server has too many exports")
}
