// Command backupread restores a volume from a repository in a directory. It knows only docs/formats/backups.md, and
// imports nothing of Holdfast. So it shows that the page is enough.
//
//	backupread DIRECTORY KEYFILE BACKUP VOLUME OUTPUT
package main

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

type restore struct {
	dir      string
	identity *age.X25519Identity
	secret   []byte
	zstd     *zstd.Decoder
	// packs has the name of each pack's object, by its identity.
	packs map[string]string
	out   *os.File
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func (r *restore) check(sum []byte, parts ...[]byte) {
	mac := hmac.New(sha256.New, r.secret)
	mac.Write(bytes.Join(parts, nil))
	if !hmac.Equal(sum, mac.Sum(nil)) {
		log.Fatal("an object is not what was written")
	}
}

func (r *restore) read(name string, offset, length int64) []byte {
	f := must(os.Open(filepath.Join(r.dir, name)))
	defer f.Close()
	plain, _, err := age.DecryptReaderAt(f, must(f.Stat()).Size(), r.identity)
	return must(io.ReadAll(io.NewSectionReader(must(plain, err), offset, length)))
}

func (r *restore) unseal(name string) []byte {
	plain := r.read(name, 0, 1<<40)
	r.check(plain[:32], []byte{0xff}, []byte(name), []byte{0}, plain[32:])
	return must(r.zstd.DecodeAll(plain[32:], nil))
}

// walk writes what lies below a reference.
func (r *restore) walk(ref []byte, level int, at int64) {
	offset, length := binary.LittleEndian.Uint32(ref[48:]), binary.LittleEndian.Uint32(ref[52:])
	if length == 0 {
		return
	}
	content := must(r.zstd.DecodeAll(r.read(r.packs[string(ref[32:48])], int64(offset), int64(length)), nil))
	r.check(ref[:32], []byte{byte(level)}, content)
	if level == 0 {
		must(r.out.WriteAt(content, at))
		return
	}
	for i := range int64(64) {
		r.walk(content[56*i:][:56], level-1, at+i*(16384<<(6*(level-1))))
	}
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: backupread DIRECTORY KEYFILE BACKUP VOLUME OUTPUT")
	}
	r := &restore{dir: os.Args[1], zstd: must(zstd.NewReader(nil)), packs: map[string]string{}}
	r.identity = must(age.ParseIdentities(must(os.Open(os.Args[2]))))[0].(*age.X25519Identity)
	r.secret = must(hkdf.Key(sha256.New, []byte(r.identity.String()), nil, "holdfast backup 1", 32))
	r.unseal("complete/" + os.Args[3])
	line, tables, _ := bytes.Cut(r.unseal("manifests/"+os.Args[3]), []byte("\n"))
	for ; len(tables) > 0; tables = tables[34:] {
		r.packs[string(tables[:16])] = fmt.Sprintf("packs/%x/%x-%d", tables[:12], tables[12:16], tables[16])
	}
	var manifest struct {
		Volumes []struct {
			Name, Root string
			Size       int64
		}
	}
	must(0, json.Unmarshal(line, &manifest))
	for _, v := range manifest.Volumes {
		if v.Name == os.Args[4] {
			r.out = must(os.OpenFile(os.Args[5], os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600))
			r.walk(must(hex.DecodeString(v.Root)), 6, 0)
			must(0, r.out.Truncate(v.Size))
			must(0, r.out.Sync())
			return
		}
	}
	log.Fatal("the backup has no such volume")
}
