package cmdenv

import (
	"crypto/fips140"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger"
)

// versionInfo says which program this is. JSON names are a contract.
type versionInfo struct {
	Version   string `json:"version"`
	Revision  string `json:"revision"`
	Time      string `json:"time"`
	Modified  bool   `json:"modified"`
	Go        string `json:"go"`
	Platform  string `json:"platform"`
	LeafLevel uint32 `json:"feature_level"`

	FIPSModule string `json:"fips_module"`         // version of the Go Cryptographic Module, or "none"
	FIPSMode   string `json:"fips_mode,omitempty"` // in the FIPS build: on, only or off
}

func (v versionInfo) QuietID() string { return v.Version }

// ExtraLevels is the number of feature levels that this binary claims beyond those it implements.
// Package main sets it, for upgrade tests only.
var ExtraLevels string

// FeatureLevel is the highest level of ledger features that this program supports.
func FeatureLevel() uint32 {
	more, err := strconv.ParseUint(ExtraLevels, 10, 8)
	if err != nil {
		more = 0
	}
	return ledger.SupportedLevel + uint32(more)
}

// Build identifies the source of a binary.
type Build struct{ Version, Commit, Time string }

// Packaged is set by package main. If it has a version, it replaces what the go command recorded.
var Packaged Build

func BuildVersion() versionInfo {
	v := versionInfo{Version: "devel", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, LeafLevel: FeatureLevel()}
	v.FIPSModule, v.FIPSMode = fipsStatus()
	if p := Packaged; p.Version != "" {
		v.Version, v.Revision, v.Time, v.Modified = p.Version, p.Commit, p.Time, strings.HasSuffix(p.Version, "+dirty")
		return v
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	if m := info.Main.Version; m != "" && m != "(devel)" {
		v.Version = m
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			v.Revision = s.Value
		case "vcs.time":
			v.Time = s.Value
		case "vcs.modified":
			v.Modified = s.Value == "true"
		}
	}
	return v
}

// fipsStatus returns the FIPS build's module and the mode that GODEBUG selects.
func fipsStatus() (module, mode string) {
	if !fips.Enabled {
		return "none", ""
	}
	module = fips140.Version()
	// The build setting also names the module's iteration, which the certificate depends on.
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "GOFIPS140" {
				module = s.Value
			}
		}
	}
	switch {
	case fips140.Enforced():
		return module, "only"
	case fips140.Enabled():
		return module, "on"
	}
	return module, "off"
}
