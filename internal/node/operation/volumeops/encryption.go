package volumeops

import v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"

// EncryptedBy asks for a volume that some ways unlock. Without any, it returns nil.
func EncryptedBy(unlock []string) *v1.NewEncryption {
	if len(unlock) == 0 {
		return nil
	}
	return &v1.NewEncryption{Unlock: unlock}
}
