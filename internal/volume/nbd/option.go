package nbd

import "io"

// optionHeader has the magic, the option's number and the length of its data.
const optionHeader = 16

// An Option is one whole option, as the client has sent it.
type Option []byte

// ReadOption reads no byte beyond the option. Of one that is malformed it returns the header, which a session refuses.
func ReadOption(r io.Reader) (Option, error) {
	header := make([]byte, optionHeader)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	length := be.Uint32(header[12:])
	if be.Uint64(header) != magicOption || length > mostOption {
		return header, nil
	}
	option := append(header, make([]byte, length)...)
	_, err := io.ReadFull(r, option[optionHeader:])
	return option, err
}

// Export returns the name that a session looks for when it gets the option. False: it looks for none.
func (o Option) Export() (name string, named bool) {
	data := o[optionHeader:]
	switch be.Uint32(o[8:]) {
	case optExportName:
		return string(data), true
	case optInfo, optGo, optListContext, optSetContext:
		name, _, _ = text(data)
		return name, true
	}
	return "", false
}
