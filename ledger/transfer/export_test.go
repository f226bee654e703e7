package transfer

import "testing"

// LimitVersion1 lowers the bounds of a manifest of version 1 for one test.
func LimitVersion1(t *testing.T, bytes, files int) {
	oldBytes, oldFiles := maxV1Bytes, maxFiles
	t.Cleanup(func() { maxV1Bytes, maxFiles = oldBytes, oldFiles })
	maxV1Bytes, maxFiles = bytes, files
}

// EncodeToFit exports encodeToFit.
func (m *Manifest) EncodeToFit() ([]byte, error) { return m.encodeToFit() }
