//go:build integration || full

package random_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// forgedHeader lets the laws recognize the records of attackers. cqrsflow ignores it.
const forgedHeader = "test-forged"

// trustedTenant is the tenant to whose billing service the unsigned records of the bank belong.
var trustedTenant = bank.Tenants[0]

// bill publishes a command as the tenant's billing service, which does not wait for the outcome. The service of
// trustedTenant signs only half of its commands. A third of the bills are imported instead.
func (r *run) bill(s step) {
	if s.choice%3 == 0 {
		r.billByImport(s)
		return
	}

	to := account(s.tenantName(), s.accountName(0))
	r.addCall(call{stream: to, event: &bankv1.Credited{Ref: s.ref(), Amount: 2}})

	r.restoring.RLock() // a restore would invalidate the signature
	defer r.restoring.RUnlock()
	record := r.serviceCommand(to, &bankv1.Adjust{Ref: s.ref(), Amount: 2}, to.tenant)
	if to.tenant == trustedTenant && s.choice%2 == 0 {
		delete(record.Headers, "cqrs-auth")
	}

	r.publish(record)
}

// forgery is a kind of forged record.
type forgery int

const (
	// These are new commands of a service.
	unsigned forgery = iota
	otherTenantsKey
	forgedBody
	internalCommand
	// These are based on a genuine record.
	exactCopy
	forgedID
	unsignedCopy

	forgeryKinds
)

func forgeryOf(s step) forgery { return forgery(s.choice) % forgeryKinds }

// forge publishes a record as an attacker who may read and write the commands topic, and who has a service key.
func (r *run) forge(s step) {
	to := account(s.tenantName(), s.accountName(0))
	adjustment := &bankv1.Adjust{Ref: s.ref(), Amount: 2}
	record := r.serviceCommand(to, adjustment, to.tenant)
	switch forgeryOf(s) {
	case unsigned:
		removeSignature(record, s)
	case otherTenantsKey:
		record = r.serviceCommand(to, adjustment, bank.Tenants[(s.tenant+1)%len(bank.Tenants)])
	case forgedBody:
		record.Value = r.serviceCommand(to, &bankv1.Adjust{Ref: s.ref(), Amount: 2000}, to.tenant).Value
	case internalCommand:
		record = r.serviceCommand(to, &bankv1.Credit{Ref: s.ref(), Amount: 2}, to.tenant)
	default:
		var found bool
		if record, found = r.alterRecentCommand(s); !found {
			return
		}
	}

	record.Headers[forgedHeader] = "1"

	r.restoring.RLock()
	defer r.restoring.RUnlock()
	r.publish(record)
}

// removeSignature makes a record of the step's tenant anonymous, or lets the service of another tenant send it.
func removeSignature(record validate.Record, s step) {
	record.Headers["cqrs-auth"] = "anonymous"
	if s.tenantName() != trustedTenant && s.choice%2 == 0 {
		delete(record.Headers, "cqrs-auth")
	}
}

// alterRecentCommand returns a forgery that is based on a genuine record of the step's tenant.
func (r *run) alterRecentCommand(s step) (record validate.Record, found bool) {
	target := r.target()
	records, _ := validate.ReadTopic(r.ctx, target, target.Topic("bank.commands")) // a fault can prevent the attack
	records = slices.DeleteFunc(records, func(record validate.Record) bool {
		isGenuine := record.Headers["cqrs-auth"] != "" && record.Headers[forgedHeader] == ""
		isBulk := record.Headers[fillerHeader] != "" // these would crowd out all other kinds of commands
		return !isGenuine || isBulk || streamOf(record).tenant != s.tenantName()
	})
	if len(records) == 0 {
		return validate.Record{}, false
	}

	record = records[len(records)-1-s.choice%min(10, len(records))]
	switch forgeryOf(s) {
	case exactCopy:
		return record, !r.hasShortWindow // only in this test can a signature outlast the window
	case forgedID:
		record.Headers["ce_id"] = s.ref()
	default:
		removeSignature(record, s)
	}

	return record, true
}

// serviceCommand returns a command that is signed with the service key of a tenant, as docs/format/principal.md
// specifies it.
func (r *run) serviceCommand(to stream, command body, keyTenant string) validate.Record {
	value, err := protojson.Marshal(command)
	r.must(err)

	keyID, encodedKey, _ := strings.Cut(r.serviceKeys[keyTenant], ":")
	key, err := base64.StdEncoding.DecodeString(encodedKey)
	r.must(err)

	const noTime, noVersion, noMetadata = "", "", ""
	commandType := string(proto.MessageName(command))
	signed := fmt.Sprint(time.Now().UnixMicro())
	expires := fmt.Sprint(time.Now().Add(30 * time.Minute).UnixMicro())
	mac := hmac.New(sha256.New, key)
	for _, text := range []string{
		"cqrsflow service key v1", keyID, signed, expires, r.target().Topic("bank.commands"), command.GetRef(),
		commandType, to.String(), "application/json", noTime, noVersion, noMetadata, string(value),
	} {
		mac.Write(binary.BigEndian.AppendUint32(nil, uint32(len(text))))
		mac.Write([]byte(text))
	}

	signature := base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	return validate.Record{Key: r.recordKey(to), Value: value, Headers: map[string]string{
		"ce_id":      command.GetRef(),
		"ce_type":    commandType,
		"ce_subject": to.aggregate + "/" + to.id,
		"cqrs-auth":  fmt.Sprintf("v1;service-key=%s;signed=%s;expires=%s;mac=%s", keyID, signed, expires, signature),
	}}
}

// publish writes a record to the commands topic of the accounts. The caller must hold r.restoring, because a restore
// would refuse a topic that has commands.
func (r *run) publish(command validate.Record) {
	r.must(r.kafka.ProduceSync(r.ctx, r.commandRecord(command)).FirstErr())
}

func (r *run) commandRecord(command validate.Record) *kgo.Record {
	record := &kgo.Record{Topic: r.target().Topic("bank.commands"), Key: []byte(command.Key), Value: command.Value}
	for name, value := range command.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}

	return record
}
