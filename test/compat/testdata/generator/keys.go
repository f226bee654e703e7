package main

import (
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// makeKeys writes admin keys, each with a passphrase file in one of the encodings that editors save.
func (m *maker) makeKeys() {
	dir := filepath.Join(m.work, "keys")
	check(os.Mkdir(dir, 0o700))
	for name, enc := range map[string]encoding.Encoding{
		"utf-8":             unicode.UTF8,
		"utf-8-marked":      unicode.UTF8BOM,
		"utf-16le-marked":   unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"utf-16le-unmarked": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		"utf-16be-unmarked": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"utf-32le-marked":   utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
		"windows-1252":      charmap.Windows1252,
	} {
		passphrase := filepath.Join(dir, name+".txt")
		check(os.WriteFile(passphrase, must(enc.NewEncoder().Bytes([]byte("crème brûlée\r\n"))), 0o600))
		cluster := filepath.Join(m.work, name)
		cmd := exec.Command(m.bin, "init", "--dir", cluster, "--test", "--node", "127.0.0.1", "--passphrase-file", passphrase)
		cmd.Stderr, cmd.Env = os.Stderr, []string{"HOME=" + m.work}
		check(cmd.Run())
		check(os.Rename(filepath.Join(cluster, "admin/admin.key"), filepath.Join(dir, name+".key")))
	}
	check(m.pack(dir))
}
