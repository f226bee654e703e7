package sandboxspec

import "github.com/creto-systems/creto/internal/lib/yamlfile"

// CheckBudgetKeys refuses a template's budget or max_budget if it has no value or an ambiguous number.
// path is the template's place in doc.
func CheckBudgetKeys(doc *yamlfile.Document, path string, warn func(string)) error {
	if doc.IsEmpty(path + ".budget") { // decoding has checked its number
		return doc.CheckLimit(path+".budget", warn)
	}
	return doc.CheckLimit(path+".max_budget", warn)
}
