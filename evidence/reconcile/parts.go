package reconcile

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
)

var (
	// metadataFolder matches where AWS puts manifests. Their parts are at the same path under data.
	metadataFolder = regexp.MustCompile(`^(.*/)?metadata(/|$)`)
	// partNumber matches how Azure, AWS and BigQuery number the parts of an export.
	partNumber = regexp.MustCompile(`(?:part_\d+(?:_\d+)?|-0\d{4}|0{6}\d{6})(\.csv(\.gz)?)$`)
)

// checkManifest requires every part that a manifest of AWS or Azure lists, compressed or not, in
// the folder of that export. It sets the parts' manifestRows.
func checkManifest(name string, files []File) error {
	type blob struct {
		BlobName     string
		DataRowCount int
	}
	var m struct {
		DataFiles []string
		Blobs     []blob
	}
	text, err := textfile.Read(name, 16<<20)
	if err != nil {
		return &FileError{err}
	}
	if json.Unmarshal(text, &m) != nil {
		return fileError("%s is not a readable manifest; download it again, or leave it out", name)
	}
	for _, part := range m.DataFiles {
		m.Blobs = append(m.Blobs, blob{BlobName: part})
	}
	base := func(name string) string { return strings.TrimSuffix(filepath.Base(name), ".gz") }
	dir := filepath.Dir(name)
	data := filepath.Clean(metadataFolder.ReplaceAllString(filepath.ToSlash(dir), "${1}data/"))
	for _, part := range m.Blobs {
		// The manifest of the latest run can be one level above that run's folder.
		folders := []string{dir, data, filepath.Join(data, filepath.Base(filepath.Dir(part.BlobName)))}
		i := slices.IndexFunc(files, func(f File) bool {
			return base(f.Name) == base(part.BlobName) && slices.Contains(folders, filepath.Dir(f.Name))
		})
		if i < 0 {
			return fileError("%s lists the part %q, which is missing from %s; download it, or leave out the manifest", name, part.BlobName, data)
		}
		files[i].manifestRows = part.DataRowCount
	}
	return nil
}

// numberExports gives the same export to the files whose paths differ only in a part number.
func numberExports(files []File) {
	numbers := map[string]int{}
	for i, f := range files {
		if partNumber.MatchString(f.Name) {
			pattern := partNumber.ReplaceAllString(filepath.Clean(f.Name), "*$1")
			numbers[pattern] = cmp.Or(numbers[pattern], len(numbers)+1)
			files[i].export = numbers[pattern]
		}
	}
}
