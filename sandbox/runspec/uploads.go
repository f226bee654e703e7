package runspec

import "strings"

// UploadsFile lists the files that --upload has added to a run's clone or changed there, in the format of
// git's configuration. A push of one of them needs approval.
const UploadsFile = ".git/creto-uploads"

// ListUploads returns the content of UploadsFile. blobs are the git IDs of those files, by which a copy is
// recognized.
func ListUploads(paths, blobs []string) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	var text strings.Builder
	text.WriteString("[upload]\n")
	for _, path := range paths {
		text.WriteString("path = \"" + escape.Replace(path) + "\"\n")
	}
	for _, id := range blobs {
		text.WriteString("blob = " + id + "\n")
	}
	return text.String()
}
