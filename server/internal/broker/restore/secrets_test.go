package restore_test

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/queue"
)

const loginFields = "user_created token external roles host" // the token is an id

// definitions has the stored type of each space with secrets, and by path the fields that a backup may show to anyone.
var definitions = map[string]struct {
	stored reflect.Type
	public map[string]string
}{
	spaces.Queues: {reflect.TypeFor[queue.Queue](), map[string]string{
		"":                       "id created_at settings subscriptions generation",
		"/subscriptions":         "topic_id generation earliest copied origins",
		"/subscriptions/origins": "offset generation",
		"/settings": `topics from lock timeout max_age max_deliveries max_locked backoff dead_letter_topic dead_letter_owner order_by_key paused
			read_uncommitted where where_owner rate_limit push kafka_configs result_ttl by_priority topic_order latest_per_key`,
		"/settings/from":              "latest time age",
		"/settings/rate_limit":        "deliveries period",
		"/settings/dead_letter_owner": "principal " + loginFields,
		"/settings/where_owner":       "principal " + loginFields,
		"/settings/push":              "url concurrency timeout decoded content_type owner login gone_at",
		"/settings/push/login":        loginFields,
	}},
	spaces.Mirrors: {reflect.TypeFor[mirrors.Definition](), map[string]string{
		"": "id revision settings created_at source_cluster_id paused restored promoted promotion last_sync standby wide_acls source_brokers",
		"/settings": `source topics exclude_topics groups schemas acls replication_factor configs throttle adopt allow_plaintext
			source_tls source_mechanism source_user source_ca source_cert schemas_user schemas_ca schemas_cert
			source_token_url source_token_scope source_token_ca source_extensions standby`,
		"/last_sync": "groups schemas acls clamped warnings metadata state",
		"/standby":   "accounts_of adopting adopted_at set_aside source_mark last_schema_id halted takeover epoch writable detached",
		"/promotion": `id state force topics started_at ended_at blockers warnings clamped_groups schemas_synced_at partitions
			all quiet_for deadline frozen committed earlier`,
		"/promotion/partitions": "topic missing partition local_end source_end source_seen_at",
	}},
}

// walkFields visits the JSON fields of a type, and those inside each field for which visit returns true.
func walkFields(typ reflect.Type, path string, visit func(path, name string) bool) {
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		walkFields(typ.Elem(), path, visit)
	case reflect.Struct:
		for field := range typ.Fields() {
			tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			name := cmp.Or(tag, field.Name)
			if field.Anonymous && tag == "" {
				walkFields(field.Type, path, visit)
			} else if field.IsExported() && tag != "-" && visit(path, name) {
				walkFields(field.Type, path+"/"+name, visit)
			}
		}
	}
}

func TestEveryStoredFieldIsSecretOrPublic(t *testing.T) {
	for _, s := range spaces.All() {
		d, listed := definitions[s.Name]
		if listed != (s.Secrets != nil) {
			t.Fatalf("%s must be in definitions exactly if it has secrets", s.Name)
		}
		if !listed {
			continue
		}
		found := 0
		walkFields(d.stored, "", func(path, name string) bool {
			secret := path == "/"+strings.Join(s.Secrets.Path, "/") && slices.Contains(s.Secrets.Fields, name)
			if secret == slices.Contains(strings.Fields(d.public[path]), name) {
				t.Errorf("%s: list %s/%s either as a secret in package spaces, or as public here", s.Name, path, name)
			}
			if secret {
				found++
			}
			return !secret
		})
		if found != len(s.Secrets.Fields) {
			t.Errorf("%s: only %d of the secrets %v exist", s.Name, found, s.Secrets.Fields)
		}
	}
}

// Existing backups cannot be decrypted if these bytes change.
func TestDestinationsAreStable(t *testing.T) {
	for _, c := range []struct{ space, settings, want string }{
		{spaces.Queues, `{"where":1,"push":{"url":"https://a.test"}}`, "n\x00https://a.test"},
		{spaces.Mirrors, `{"source_token_url":"a","source_token_ca":"b"}`, `["mirrors","n",null,false,"","","","","a","b"]`},
		{spaces.Mirrors, `{}`, `["mirrors","n",null,false,"","","",""]`},
		{
			spaces.Mirrors, `{"source":["a"],"source_tls":true,"source_mechanism":"b","source_ca":"c","schemas":"d","schemas_ca":"e"}`,
			`["mirrors","n",["a"],true,"b","c","d","e"]`,
		},
	} {
		if got := spaces.Of(c.space).Secrets.Destination("n", []byte(`{"settings":`+c.settings+`}`)); string(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestQueueWithoutSecrets(t *testing.T) {
	prepare := func(secrets string, withSecrets bool) string {
		value := `{"settings":{"lock":1,"max_deliveries":1,"max_locked":1,"push":{` + secrets + `"url":"u","concurrency":1,"timeout":1}}}`
		return string(queue.PrepareBackup([]domain.Entry{{Space: spaces.Queues, Value: []byte(value)}}, withSecrets)[0].Value)
	}
	got := prepare(`"secret":"a","previous_secret":"b","previous_expires":1,"authorization":"c","headers":{"D":"e"},`, false)
	if want := prepare("", true); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
