// Package yamlfile converts between YAML and JSON without passing numbers through floating point,
// so that price books and manifests can be written in either format and keep every digit.
package yamlfile
