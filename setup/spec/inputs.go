package spec

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
)

// FileInput starts the name of an input that is the content of a file.
const FileInput = "the file named by "

// Inputs returns the text of each part of the description and of each file that it names, by a name for
// people. The texts can be secret. They do not depend on paths or formatting, which differ by workstation.
func (f *File) Inputs() (map[string]string, error) {
	written, err := f.Written()
	if err != nil {
		return nil, err
	}
	if !f.PricesURL() {
		delete(written, "prices")
	}
	delete(written, "witnesses") // a path
	inputs := map[string]string{}
	var labels []string // pairs of a key such as providers[0], and its name for people
	for key, value := range withoutPaths(written).(map[string]any) {
		list, _ := value.([]any)
		for i, entry := range list {
			if fields, ok := entry.(map[string]any); ok && fields["name"] != nil {
				label := fmt.Sprint(key, ".", fields["name"])
				inputs[label] = fmt.Sprint(entry)
				labels = append(labels, fmt.Sprintf("%s[%d]", key, i), label)
				list[i] = fields["name"]
			}
		}
		inputs[key] = fmt.Sprint(value)
	}
	byName := strings.NewReplacer(labels...)
	for _, key := range slices.Sorted(maps.Keys(f.files)) {
		text, err := boundedfile.Read(f.files[key], MaxListSize)
		if err != nil {
			return nil, err
		}
		// The files include keys, and the ledger stores the digests of these texts.
		text = bytes.ReplaceAll(storedtext.Decode(text), []byte("\r\n"), []byte("\n"))
		inputs[FileInput+byName.Replace(key)] = string(bytes.TrimSpace(text))
	}
	return inputs, nil
}

// withoutPaths deletes the keys that name files on this machine. Those under node are on the hosts.
func withoutPaths(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key, member := range v {
			if key == "file" || key == "model_limits" || key == "ca_files" || strings.HasSuffix(key, "_file") {
				delete(v, key)
			} else if key != "node" {
				withoutPaths(member)
			}
		}
	case []any:
		for _, member := range v {
			withoutPaths(member)
		}
	}
	return value
}
