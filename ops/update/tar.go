package update

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

const blockSize = 512

// trailer ends an archive.
var trailer [2 * blockSize]byte

// header returns the only valid header of an entry. Package archive/tar does not promise stable
// output, and accepts many encodings of the same entry.
func header(name string, size uint64, executable bool, created int64) []byte {
	h := make([]byte, blockSize)
	copy(h, name)
	copy(h[100:], fmt.Sprintf("%07o\x00%07o\x00%07o\x00%011o\x00%011o\x00", uint32(fileMode(executable)), 0, 0, size, created/int64(time.Second)))
	copy(h[148:], "        0") // the checksum's placeholder, and the type of a regular file
	copy(h[257:], "ustar\x0000")
	sum := 0
	for _, b := range h {
		sum += int(b)
	}
	copy(h[148:], fmt.Sprintf("%06o\x00", sum))
	return h
}

func headerName(h []byte) string {
	name, _, _ := bytes.Cut(h[:100], []byte{0})
	return string(name)
}

func headerSize(h []byte) (uint64, error) { return strconv.ParseUint(string(h[124:135]), 8, 64) }

// padding returns the zeros that follow an entry's content.
func padding(size uint64) []byte { return trailer[:-size%blockSize] }
