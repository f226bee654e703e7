package kind

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"
)

// DimOmitted is the dimension that says which properties of an event were not recorded as
// dimensions. Its value is a Bloom filter of their names in base64, so it has a bounded size and
// does not spell out the names.
const DimOmitted = "creto.omitted"

const (
	filterBytesPerName = 4
	minFilterBytes     = 12
	maxFilterBytes     = MaxDimSize / 4 * 3
	filterProbes       = 8
	filterSeeds        = 16
	// firstSeed tells these markers from those up to release 0.8, whose seeds are lower.
	firstSeed = 16
)

// OmittedDim returns the dimension that marks the named properties as omitted. A path into an
// array, such as items.0, marks everything in that array. The filter has no false positive
// among the names in needed. ok is false if there are too many names for that.
func OmittedDim(names, needed []string) (d Dim, ok bool) {
	keys := make(map[string]bool)
	for _, name := range names {
		keys[filterKey(name)] = true
	}
	if len(keys) > 8*maxFilterBytes {
		return Dim{}, false
	}
	filter := make(nameFilter, min(max(1+len(keys)*filterBytesPerName, minFilterBytes), maxFilterBytes))
	for seed := range byte(filterSeeds) {
		clear(filter)
		filter[0] = firstSeed + seed
		for key := range keys {
			filter.add(key)
		}
		if !slices.ContainsFunc(needed, func(name string) bool { return !keys[filterKey(name)] && filter.has(name) }) {
			return Dim{Name: DimOmitted, Value: base64.RawURLEncoding.EncodeToString(filter)}, true
		}
	}
	return Dim{}, false
}

// MarkOmitted returns a marker that also has these names, or the zero Dim if it is not a marker.
func MarkOmitted(marker Dim, names []string) Dim {
	filter := decodeFilter(marker.Value)
	if filter == nil {
		return Dim{}
	}
	for _, name := range names {
		filter.add(name)
	}
	return Dim{Name: DimOmitted, Value: base64.RawURLEncoding.EncodeToString(filter)}
}

// OmittedByRelease08 reports whether an event's marker is from release 0.8 or earlier.
func OmittedByRelease08(dims map[string]string) bool {
	filter := decodeFilter(dims[DimOmitted])
	return filter != nil && filter[0] < firstSeed
}

// OmittedFrom is Omitted for dimensions in a map.
func OmittedFrom(dims map[string]string, name string) bool {
	if _, recorded := dims[name]; recorded {
		return false
	}
	filter := decodeFilter(dims[DimOmitted])
	return filter != nil && filter.has(name)
}

// Omitted reports whether an event with these dimensions had a property of this name that was not
// recorded. It never misses one. It wrongly reports an absent property for fewer than 1 in 10,000
// names if up to 24 were omitted, and for about 3% if 100 were.
func Omitted(dims []Dim, name string) bool {
	var filter nameFilter
	for _, d := range dims {
		switch d.Name {
		case name:
			return false
		case DimOmitted:
			filter = decodeFilter(d.Value)
		}
	}
	return filter != nil && filter.has(name)
}

// decodeFilter returns nil for a marker that marks nothing.
func decodeFilter(marker string) nameFilter {
	if filter, _ := base64.RawURLEncoding.DecodeString(marker); len(filter) > 1 {
		return filter
	}
	return nil
}

// nameFilter is a seed byte followed by the bits of a Bloom filter.
type nameFilter []byte

func (f nameFilter) add(name string) {
	for _, bit := range f.bits(name) {
		f[1+bit/8] |= 1 << (bit % 8)
	}
}

func (f nameFilter) has(name string) bool {
	for _, bit := range f.bits(name) {
		if f[1+bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

func (f nameFilter) bits(name string) (bits [filterProbes]uint32) {
	sum := sha256.Sum256(append([]byte{f[0]}, filterKey(name)...))
	for i := range bits {
		bits[i] = binary.BigEndian.Uint32(sum[4*i:]) % uint32(8*(len(f)-1))
	}
	return bits
}

// filterKey maps all paths into one array to the same key.
func filterKey(name string) string {
	keys := strings.Split(name, ".")
	if i := slices.IndexFunc(keys[1:], func(key string) bool { return strings.Trim(key, "0123456789") == "" }); i >= 0 {
		return strings.Join(keys[:i+1], ".") + ".0"
	}
	return name
}
