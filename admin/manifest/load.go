package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

// IDsFile is the file in a manifest directory that maps account paths to their random IDs.
const IDsFile = "creto.ids.yaml"

// Load merges and validates the *.yaml and *.yml files in dir.
func Load(dir string) (*Manifest, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if ext := strings.ToLower(filepath.Ext(e.Name())); (ext == ".yaml" || ext == ".yml") && e.Name() != "."+IDsFile { // which an interrupted SaveIDs leaves
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	spec, ids := &Manifest{Accounts: make(map[string]*Account), Meters: make(map[string]*Meter), Channels: make(map[string]*Channel)}, make(map[string]nhi.ID)
	spec.SandboxTemplates = make(map[string]*sandboxspec.Template)
	for _, name := range names {
		b, err := yamlfile.Read(name)
		if err != nil {
			return nil, err
		}
		into := any(new(Manifest))
		if filepath.Base(name) == IDsFile {
			into = &ids
		}
		doc, err := decodeStrict(b, into)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if part, ok := into.(*Manifest); ok {
			if err := checkEmptyLimits(doc); err != nil {
				return nil, fmt.Errorf("read %s: %w", name, err)
			}
			for i, q := range part.Quotas {
				if q != nil { // add refuses it
					q.source = quotaSource{name, doc, fmt.Sprintf("quotas[%d]", i)}
				}
			}
			if err := spec.add(part); err != nil {
				return nil, fmt.Errorf("read %s: %w", name, err)
			}
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no *.yaml or *.yml files in %s", dir)
	}
	if ids == nil { // the file says null
		ids = make(map[string]nhi.ID)
	}
	spec.IDs = ids
	if err := errors.Join(spec.check(ids), spec.checkCustomers(), spec.readPrices(dir), spec.checkChannels(dir), spec.checkSandboxTemplates(), spec.checkSignIn(), spec.Policy.read(dir)); err != nil {
		return nil, err
	}
	return spec, nil
}

// decodeStrict decodes YAML or JSON, and refuses unknown and repeated keys.
func decodeStrict(text []byte, into any) (*yamlfile.Document, error) {
	doc, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	return doc, doc.Decode(into, yamlfile.Name("group", "filters"), yamlfile.Text("description", "name", "address", "from"),
		yamlfile.Count("budget", "budgets", "max_budget", "limit", "each", "burst", "beyond", "carry", "carry_least"))
}

// limitKey matches the keys that set a limit or say how it counts.
var limitKey = regexp.MustCompile(`^(?:quotas\[\d+\]|sandbox_templates\..+)\.\w+$|^meters\..+\.scale$|\.budgets(?:\[\d+\])?$`)

// checkEmptyLimits refuses a limit's key without a value. That is usually an unfinished edit, and would
// count as no limit. An empty account is the tenant.
func checkEmptyLimits(doc *yamlfile.Document) error {
	for _, key := range doc.EmptyPaths() {
		if limitKey.MatchString(key) && (doc.IsNull(key) || !strings.HasSuffix(key, ".account")) {
			return doc.ErrorAt(key, "give this key a value, or remove it")
		}
	}
	return nil
}

func (spec *Manifest) add(part *Manifest) error {
	for name, a := range part.Accounts {
		if spec.Accounts[name] != nil {
			return fmt.Errorf("account %s is defined in two files", name)
		}
		spec.Accounts[name] = a
	}
	for name, m := range part.Meters {
		if spec.Meters[name] != nil {
			return fmt.Errorf("meter %s is defined in two files", name)
		}
		spec.Meters[name] = m
	}
	for name, c := range part.Channels {
		if _, defined := spec.Channels[name]; defined {
			return fmt.Errorf("channel %s is defined in two files", name)
		}
		spec.Channels[name] = c
	}
	for name, t := range part.SandboxTemplates {
		if _, defined := spec.SandboxTemplates[name]; defined {
			return fmt.Errorf("sandbox template %s is defined in two files", name)
		}
		spec.SandboxTemplates[name] = t
	}
	if slices.Contains(part.Quotas, nil) || slices.Contains(part.Customers, nil) || slices.Contains(part.Prices, nil) {
		return errors.New("a list has an empty entry")
	}
	for _, q := range part.Quotas {
		if err := q.expandBudget(); err != nil {
			return err
		}
	}
	if spec.Policy != nil && part.Policy != nil {
		return errors.New("policy is defined in two files")
	}
	if spec.SignIn != nil && part.SignIn != nil {
		return errors.New("sign_in is defined in two files")
	}
	spec.Policy, spec.SignIn = cmp.Or(spec.Policy, part.Policy), cmp.Or(spec.SignIn, part.SignIn)
	spec.Quotas = append(spec.Quotas, part.Quotas...)
	spec.Customers = append(spec.Customers, part.Customers...)
	spec.Prices = append(spec.Prices, part.Prices...)
	return nil
}

func (spec *Manifest) readPrices(dir string) error {
	seen := make(map[string]bool)
	for _, b := range spec.Prices {
		if err := b.read(dir); err != nil {
			return fmt.Errorf("price book %s: %w", cmp.Or(b.File, b.ID), err)
		}
		name := bookName(b.body.ID, b.body.Effective)
		if seen[name] {
			return fmt.Errorf("price book %s is listed twice", name)
		}
		seen[name] = true
	}
	return nil
}
