package approvers

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/nhi"
)

// A mailed invitation has two addenda: approver.MailedInvitation, and then its recipient. Its secret
// is stored nowhere. A node derives it once for the event, and again for the mail.

// Mailing makes an [Editor] leave an invitation's link to the cluster's mail.
type Mailing struct {
	Address       string
	ClusterSecret []byte
}

type recipient struct {
	Address string `json:"mail_to"`
}

// prepare returns the secret and the addenda of an invitation.
func (m *Mailing) prepare(tenant, human nhi.ID) (string, []nhi.Addendum, error) {
	to, err := jsonAddendum(recipient{m.Address})
	return MailedSecret(m.ClusterSecret, tenant, human, nhi.AddendumDigest(to)), []nhi.Addendum{people.MailedInvitation(), to}, err
}

// MailedSecret derives a mailed invitation's secret from the digest of its recipient's addendum. That
// binds the secret to the address, and the addendum's salt makes each secret new.
func MailedSecret(clusterSecret []byte, tenant, human nhi.ID, to nhi.Digest) string {
	mac := hmac.New(sha256.New, clusterSecret)
	mac.Write(slices.Concat([]byte("creto/invitation/mail/v1\x00"), tenant[:], human[:], to[:]))
	return base32.StdEncoding.EncodeToString(mac.Sum(nil)[:20])
}

// RecipientDigest returns the digest of the recipient's addendum, if an invitation with some addenda is mailed.
func RecipientDigest(addenda []nhi.Digest) (_ nhi.Digest, mailed bool) {
	if len(addenda) != 2 || addenda[0] != nhi.AddendumDigest(people.MailedInvitation()) {
		return nhi.Digest{}, false
	}
	return addenda[1], true
}

// RecipientAddress returns the address in the data of a recipient's addendum, or "" if it was erased.
func RecipientAddress(data []byte) string {
	var to recipient
	if json.Unmarshal(data, &to) != nil {
		return ""
	}
	return to.Address
}
