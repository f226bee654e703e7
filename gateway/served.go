package gateway

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/meter/kind"
)

// sameModel reports whether two names differ only in spelling or host, or one is a snapshot of the other.
func sameModel(a, b string) bool {
	baseA, dateA := models.Split(a)
	baseB, dateB := models.Split(b)
	return baseA == baseB && (dateA == dateB || dateA == "" || dateB == "")
}

// answersAs reports whether a response's model name stands for the target's model.
func (t target) answersAs(name string) bool {
	same := sameModel
	if t.priceEndpoint().Platform != "" {
		same = sameCloudModel
	}
	return same(name, t.model) || t.UpstreamModel != "" && same(name, t.UpstreamModel)
}

func sameCloudModel(a, b string) bool {
	return sameModel(models.WithoutRevision(a), models.WithoutRevision(b))
}

// servedName returns the book's name for a model that answered in place of the target's, or "". It
// prefers the entry of the target's host, as azure/large for a call to azure/router.
func (b *book) servedName(t target, requested cloudprice.Entry, served string) string {
	if t.priceEndpoint().Platform != "" {
		return b.servedCloudName(t, requested, served)
	}
	hosts := []string{""}
	if host, _, ok := strings.Cut(t.model, "/"); ok {
		hosts = []string{host + "/", ""}
	}
	for _, host := range hosts {
		for _, name := range []string{host + served, host + models.WithoutSnapshot(served)} {
			// A charge for all models says nothing about a name, which can be that of a file.
			c, err := b.Find(kind.TokensInput, map[string]string{kind.DimProvider: t.Provider, kind.DimModel: name})
			if err == nil && len(name) <= kind.MaxDimSize && (c.FromTable && !c.Ceiling || len(c.Where[kind.DimModel]) > 0) {
				return name
			}
		}
	}
	return ""
}

// servedCloudName is servedName for a cloud, where only entries of the same location qualify. The
// result is a name under the requested entry's provider, which a settlement cannot change.
func (b *book) servedCloudName(t target, requested cloudprice.Entry, served string) string {
	e := t.priceEndpoint()
	names := []string{served, platform.VertexName(served), models.WithoutSnapshot(served)}
	if e.Platform == cloudprice.Bedrock { // a response has the vendor's name, without the profile
		if t.answersAs(served) {
			return ""
		}
		names = slices.DeleteFunc(b.cloud().BedrockIDs(requested.Model), func(id string) bool { return !sameCloudModel(id, served) })
		if strings.Contains(served, ".") { // a prompt router reports the ID that it chose
			names = append(names, served)
		}
	}
	for _, name := range names {
		entry, err := b.cloud().Resolve(e, name, "")
		if err != nil {
			continue
		}
		if name, ok := b.cloud().NameUnder(requested.Provider, entry); ok && len(name) <= kind.MaxDimSize {
			return name
		}
	}
	return ""
}
