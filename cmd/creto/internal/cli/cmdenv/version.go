package cmdenv

import (
	"runtime"
	"runtime/debug"
	"strconv"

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

func BuildVersion() versionInfo {
	v := versionInfo{Version: "devel", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, LeafLevel: FeatureLevel()}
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
