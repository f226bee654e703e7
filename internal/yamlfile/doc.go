// Package yamlfile reads the YAML and JSON files that users write. Numbers never pass through
// floating point, so price books and manifests keep every digit. Errors are *textfile.Error values
// that give the line, the field and the value; the caller adds the file name.
package yamlfile
