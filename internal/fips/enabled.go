//go:build fips

package fips

// Enabled reports whether this is the FIPS build.
const Enabled = true
