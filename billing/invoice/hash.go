package invoice

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
)

// Hash returns the SHA-256 of the invoice in JSON as of RFC 8785, by which the ledger knows it. Only number, date of issue and credit are left out:
// the ledger gives them, and they are written into the file afterwards.
func (inv *Invoice) Hash() [sha256.Size]byte {
	content := *inv
	content.Details.Number, content.Details.Issued, content.Details.Credit = "", "", ""
	typed, err := json.Marshal(content)
	if err == nil {
		// Through a map, so that keys are in order.
		var loose map[string]any
		d := json.NewDecoder(bytes.NewReader(typed))
		d.UseNumber()
		if err = d.Decode(&loose); err == nil {
			var out bytes.Buffer
			e := json.NewEncoder(&out)
			e.SetEscapeHTML(false)
			if err = e.Encode(loose); err == nil {
				return sha256.Sum256(bytes.TrimSuffix(out.Bytes(), []byte("\n")))
			}
		}
	}
	panic("invoice: encode invoice: " + err.Error()) // no field of an invoice can fail to encode
}
