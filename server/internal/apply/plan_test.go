package apply

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
)

func load(t *testing.T, text string) *manifest.Manifest {
	t.Helper()
	m, err := manifest.Load([]string{"-"}, manifest.Environment{
		Stdin: strings.NewReader(text), Getenv: func(name string) string { return map[string]string{"SET": "canary-password"}[name] },
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// stateOf returns a cluster of one node that has the resources of a manifest, as the administrator alice sees it.
func stateOf(m *manifest.Manifest) *State {
	s := &State{
		Caller: client.Login{Principal: "User:alice", Roles: []string{"admin"}}, Nodes: 1, Topics: map[string]client.Topic{},
		Queues: map[string]client.Queue{}, Schedules: map[string]client.Schedule{}, Users: map[string]client.User{},
		Registry: Registry{Mode: "READWRITE", Found: map[VersionID]int32{}},
	}
	for _, t := range m.Topics {
		s.Topics[t.Name] = client.Topic{Name: t.Name, Partitions: cmp.Or(t.Partitions, 1), ReplicationFactor: 1, Configs: t.Configs}
	}
	for _, q := range m.Queues {
		stored := client.Queue{
			Name: q.Name, Topics: q.Spec.Topics, From: q.Spec.From, LockMs: q.Spec.LockMs, MaxAgeMs: q.Spec.MaxAgeMs, MaxLocked: q.Spec.MaxLocked,
			MaxDeliveries: q.Spec.MaxDeliveries, BackoffMs: q.Spec.BackoffMs, DeadLetterTopic: &q.Spec.DeadLetterTopic, Ordering: "none", Paused: q.Paused,
			Where: q.Spec.Where, Priority: q.Spec.Priority, LatestPerKey: q.Spec.LatestPerKey, ResultTTLMs: q.Spec.ResultTTLMs,
		}
		if p := q.Push; p != nil {
			stored.Push = &client.QueuePush{
				URL: p.URL.Value, Concurrency: p.Concurrency, TimeoutMs: p.TimeoutMs, HasAuthorization: p.Authorization != nil,
				HeaderNames: new(sortedKeys(p.Headers)),
			}
		}
		s.Queues[q.Name] = stored
	}
	for _, sc := range m.Schedules {
		s.Schedules[sc.Name] = client.Schedule{
			Name: sc.Name, Cron: sc.Spec.Cron, Timezone: "UTC", Topic: sc.Spec.Topic, Record: sc.Spec.Record, Missed: "latest", Paused: sc.Paused, Owner: "User:bob",
		}
	}
	for _, subject := range m.Subjects {
		for i, v := range subject.Versions {
			s.Registry.Versions = append(s.Registry.Versions, client.SchemaVersion{
				Subject: subject.Name, Version: cmp.Or(v.Label, int32(i+1)), ID: int32(len(s.Registry.Versions) + 1), Schema: v.Schema,
			})
		}
	}
	for _, u := range m.Users {
		s.Users[u.Name] = client.User{Name: u.Name, Roles: u.Roles, Password: "chosen"}
	}
	for _, a := range m.ACLs {
		s.ACLs = append(s.ACLs, a.ACL)
	}
	return s
}

func TestPlan(t *testing.T) {
	topic := func(configs string) string { return "topics: [{name: a, configs: {" + configs + "}}]\n" }
	hook := func(fields string) string { return "queues: [{name: q, topics: [a], push: {" + fields + "}}]\n" }
	queue := func(fields string) string { return "queues: [{name: q, topics: [a], " + fields + "}]\n" }
	acl := func(user, fields string) string {
		return fmt.Sprintf("{principal: 'User:%s', operation: Read, type: Topic, name: a, %s}", user, fields)
	}
	const (
		a        = "topics: [{name: a}]\n"
		schedule = "schedules: [{name: s, cron: '@daily', topic: a, record: {value: v}}]\n"
		money    = "{type: fixed, name: Money, size: 8}"
		order    = "schema: [Money], references: [{name: Money, subject: money, version: 1}]"
		optional = "authorization_env: UNSET, optional_secrets: true"
	)
	for _, tc := range []struct {
		name, have, want string
		prune            bool
		change           func(*State)
		steps            string // titles, with "!" for data loss
		says             string // in a detail or a note
		fails            string
	}{
		{name: "other units", have: topic("retention.ms: 604800000"), want: topic("retention.ms: 1w")},
		{name: "longer retention", have: a, want: topic("retention.ms: -1"), steps: "update topic a"},
		{name: "shorter retention", have: a, want: topic("retention.ms: 1d"), steps: "update topic a!", says: "(default) -> 1d"},
		{name: "back to a shorter default", have: topic("retention.ms: 30d"), want: a, steps: "update topic a!"},
		{name: "back to a longer default", have: topic("retention.ms: 1d"), want: a, steps: "update topic a"},
		{
			name: "back to the cluster's default", have: topic("retention.ms: 1d"), want: a, steps: "update topic a!",
			change: func(s *State) { s.TopicDefaults = map[string]string{"retention.ms": "1000"} },
		},
		{name: "size limit", have: a, want: topic("retention.bytes: 1GiB"), steps: "update topic a!"},
		{name: "compaction starts", have: a, want: topic("cleanup.policy: compact"), steps: "update topic a!"},
		{name: "compaction ends", have: topic("cleanup.policy: compact"), want: a, steps: "update topic a!"},
		{name: "unused retention", have: topic("cleanup.policy: compact"), want: topic("cleanup.policy: compact, retention.ms: 1"), steps: "update topic a"},
		{name: "tiering ends", have: topic("remote.storage.enable: true"), want: topic("remote.log.delete.on.disable: true"), steps: "update topic a!"},
		{name: "more partitions", have: a, want: "topics: [{name: a, partitions: 2}]", steps: "update topic a"},
		{
			name: "compacted partitions", have: topic("cleanup.policy: compact"), steps: "update topic a!",
			want: "topics: [{name: a, partitions: 2, configs: {cleanup.policy: compact}}]",
		},
		{name: "fewer partitions", have: "topics: [{name: a, partitions: 3}]", want: "topics: [{name: a, partitions: 2}]", fails: "stdin:1: topic a has 3 partitions"},
		{name: "more replicas than nodes", have: a, want: "topics: [{name: a, replication_factor: 3}]", fails: "1 node(s)"},
		{name: "too many replicas", want: "topics: [{name: a, replication_factor: 3}]", fails: "1 node(s)"},
		{name: "hidden configs", want: a, change: func(s *State) { s.Topics["a"] = client.Topic{ConfigsHidden: true} }, fails: "DescribeConfigs"},
		{name: "no prune", have: a + schedule, want: "{topics: [], schedules: []}"},
		{name: "prune", have: a + schedule, want: "{topics: [], schedules: []}", prune: true, steps: "delete schedule s, delete topic a!"},
		{name: "prune a topic in use", have: a + schedule, want: "topics: []", prune: true, says: "schedule s uses it"},
		{name: "prune unlisted kinds", have: a + schedule, want: "topics:\nusers: []", prune: true, says: "no file has a list"},
		{name: "prune foreign topics", want: "topics: []", prune: true, change: func(s *State) {
			s.Topics["i"], s.Topics["m"] = client.Topic{Internal: true}, client.Topic{Configs: map[string]string{"chronik.mirror": "m"}}
		}},
		{
			name: "dead letters keep their limit", prune: true, want: "topics: [{name: a}, {name: q.dead}]",
			have: "topics: [{name: a}, {name: q.dead, configs: {max.message.bytes: 64MiB}}]\nqueues: [{name: q, topics: [a]}]",
		},
		{
			name: "queue order", want: "queues: [{name: r, topics: [q.dead]}, {name: q, topics: [a]}]\n" + a,
			steps: "create topic a, create queue q, create queue r",
		},
		{name: "dead-letter cycle", want: "queues: [{name: r, topics: [q.dead]}, {name: q, topics: [r.dead]}]", fails: "would return the dead letters"},
		{name: "misspelled topic", want: "topics: [{name: orders}]\nqueues: [{name: q, topics: [ordres]}]", fails: `closest known name is "orders"`},
		{name: "paused", have: "queues: [{name: q, topics: [a], paused: true}]", want: "queues: [{name: q, topics: [a], paused: false}]", says: "stays paused"},
		{name: "topic leaves a queue", have: "queues: [{name: q, topics: [a, b]}]", want: "queues: [{name: q, topics: [a]}]", steps: "update queue q!"},
		{name: "age limit", have: "queues: [{name: q, topics: [a]}]", want: "queues: [{name: q, topics: [a], max_age_ms: 1h}]", steps: "update queue q!"},
		{name: "new filter", have: queue(""), want: queue("where: key == 'a'"), steps: "update queue q!"},
		{name: "other filter", have: queue("where: key == 'b'"), want: queue("where: key == 'a'"), steps: "update queue q!"},
		{name: "no filter", have: queue("where: key == 'b'"), want: queue(""), steps: "update queue q"},
		{name: "order without a priority", have: "queues: [{name: q, topics: [a, b]}]", want: "queues: [{name: q, topics: [b, a], priority: none}]"},
		{
			name: "order with a priority", have: "queues: [{name: q, topics: [a, b], priority: topics}]", steps: "update queue q",
			want: "queues: [{name: q, topics: [b, a, b], priority: topics}]", says: "topics: [a, b] -> [b, a]",
		},
		{name: "latest per key", have: queue(""), want: queue("latest_per_key: true"), steps: "update queue q!"},
		{name: "longer results", have: queue("result_ttl_ms: 1h"), want: queue("result_ttl_ms: 1d"), steps: "update queue q"},
		{name: "shorter results", have: queue("result_ttl_ms: 1d"), want: queue("result_ttl_ms: 1h"), steps: "update queue q!"},
		{name: "results end", have: queue("result_ttl_ms: 1d"), want: queue(""), steps: "update queue q!"},
		{name: "prune results", have: topic("chronik.results: true"), want: "topics: []", prune: true},
		{name: "declared results", have: topic("chronik.results: true"), want: a, fails: "has the results of a queue"},
		{name: "topic in the way of results", have: a, want: "topics: [{name: q.results}]\n" + queue("result_ttl_ms: 1d"), fails: "for its results"},
		{
			name: "reader of results", have: a, want: "queues: [{name: r, topics: [q.results]}, {name: q, topics: [a], result_ttl_ms: 1d}]",
			steps: "create queue q, create queue r",
		},
		{name: "dead letters end", have: queue(""), want: queue("dead_letter_topic: null"), steps: "update queue q!"},
		{name: "same secret", have: hook("url: 'http://a', authorization_env: SET"), want: hook("url: 'http://a', authorization_env: SET")},
		{name: "partitioner", have: topic("chronik.partitioner: crc32"), want: a, steps: "update topic a"},
		{
			name: "compacted partitioner", have: topic("cleanup.policy: compact, chronik.partitioner: crc32"), want: topic("cleanup.policy: compact"),
			steps: "update topic a!",
		},
		{name: "schedule without a key", have: a, want: topic("cleanup.policy: compact") + schedule, fails: "needs a key"},
		{name: "missing partition", have: a, want: strings.Replace(schedule, "value: v", "value: v, partition: 1", 1), fails: "partitions 0 to 0"},
		{name: "schedule without a schema id", want: topic("chronik.value.schema: o") + schedule + "schemas: [{subject: o, schema: [int]}]", fails: "no schema id"},
		{name: "schedule without a subject", want: topic("chronik.value.schema: o") + schedule, fails: "subject o does not exist"},
		{name: "misspelled subject", have: "schemas: [{subject: order, schema: [int]}]", want: topic("chronik.value.schema: ordre"), steps: "create topic a", says: `"order"`},
		{name: "misspelled quota user", have: "users: [{name: adm}]", want: "quotas: [{user: amd, limits: {request_rate: 1}}]", steps: `create quota user="amd"`, says: `"adm"`},
		{
			name: "misspelled role", have: "users: [{name: u, roles: writers}]", says: `"writers"`, steps: `create acl allow Role:writres Read on Topic "a"`,
			want: "acls: [{principal: 'Role:writres', operation: Read, type: Topic, name: a}]",
		},
		{name: "prune the subject of a topic", have: a + "schemas: [{subject: a-value, schema: [int]}]", want: "schemas: []", prune: true, says: "topic a or its clients"},
		{name: "optional secret", have: hook("url: 'http://a', authorization_env: SET"), want: hook("url: 'http://a', " + optional)},
		{name: "new URL", have: hook("url: 'http://a', authorization_env: SET"), want: hook("url: 'http://b', " + optional), fails: "the variable UNSET is missing"},
		{name: "key in a URL", have: hook("url: 'http://a?canary=1'"), want: hook("url: 'http://a?canary=2'"), steps: "update queue q"},
		{name: "header removed", have: hook("url: 'http://a', headers: {k: v}"), want: hook("url: 'http://a'"), steps: "update queue q", says: "push.headers.K: removed"},
		{name: "optional password", want: "users: [{name: u, password_env: UNSET, optional_secrets: true}]", fails: "user u needs a password"},
		{
			name: "own password last", have: "users: [{name: alice, roles: admin}]", steps: "create user u, update user alice",
			want: "users: [{name: alice, roles: admin, password_env: SET}, {name: u}]", change: func(s *State) { s.SamePassword = map[string]bool{"alice": false} },
		},
		{name: "password not compared", have: "users: [{name: u}]", want: "users: [{name: u, password_env: SET}]", fails: "cannot be compared"},
		{name: "own role", have: "users: [{name: alice, roles: admin}]", want: "users: [{name: alice}]", fails: "would lose the role admin"},
		{name: "no authentication", want: "users: [{name: u}]", change: func(s *State) { s.NoAuthentication = true }, fails: "--secret-file"},
		{
			name: "deny first", want: "users: [{name: u}]\nacls: [" + acl("u", "") + "," + acl("u", "") + "," + acl("u", "deny: true") + "]",
			steps: `create acl deny User:u Read on Topic "a", create user u, create acl allow User:u Read on Topic "a"`,
		},
		{
			name: "prune users", want: "users: []", prune: true, says: "runs as that user",
			have:  "users: [{name: alice}, {name: u}]\nacls: [" + acl("u", "deny: true") + "," + acl("u", "") + "," + acl("other", "") + "]",
			steps: `delete acl allow User:u Read on Topic "a", delete user u!, delete acl deny User:u Read on Topic "a"`,
		},
		{name: "prune an owner", have: schedule + "users: [{name: bob}]", want: "users: []", prune: true, fails: "would stop schedule s"},
		{name: "take over", have: schedule + "users: [{name: bob}]", want: schedule + "users: []", prune: true, steps: "update schedule s, delete user bob!"},
		{name: "copied ACL", have: "acls: [" + acl("u", "") + "]", want: "acls: []", prune: true, says: "a mirror may have copied it", change: func(s *State) {
			s.Topics["a"], s.MirrorsWithACLs = client.Topic{Configs: map[string]string{"chronik.mirror": "m"}}, map[string]bool{"m": true}
		}},
		{
			name: "reference first", want: "schemas: [{subject: o, " + order + "}, {subject: money, schema: " + money + "}]",
			steps: "create schema money version 1, create schema o version 1",
		},
		{name: "missing reference", want: "schemas: [{subject: o, " + order + "}]", fails: "neither in the files nor in the registry"},
		{name: "invalid schema", want: "schemas: [{subject: o, schema: {type: recrod}}]", fails: "not valid for the schemaType AVRO"},
		{name: "incompatible versions", want: `schemas: [{subject: o, versions: [{schema: [string]}, {schema: [int]}]}]`, fails: "incompatible"},
		{name: "incompatible with the registry", have: "schemas: [{subject: o, schema: [string]}]", want: "schemas: [{subject: o, schema: [int]}]", fails: "incompatible"},
		{
			name: "new level first", have: "schemas: [{subject: o, schema: [string]}]", want: "schemas: [{subject: o, compatibility: NONE, schema: [int]}]",
			steps: "update subject o, create schema o version 2",
		},
		{
			name: "old version would become the latest", have: "schemas: [{subject: o, schema: [long]}]", fails: "has a later one",
			want: "schemas: [{subject: o, versions: [{schema: [int]}, {schema: [long]}]}]", change: func(s *State) { s.Registry.Found[VersionID{"o", 1}] = 1 },
		},
		{
			name: "reverted schema", have: "schemas: [{subject: o, versions: [{schema: [int]}, {schema: [long]}]}]", fails: "version 2 would stay the latest",
			want: "schemas: [{subject: o, schema: [int]}]", change: func(s *State) { s.Registry.Found[VersionID{"o", 0}] = 1 },
		},
		{
			name: "prune referrers first", have: "schemas: [{subject: o, " + order + "}, {subject: money, schema: " + money + "}]", want: "schemas: []",
			prune: true, steps: "delete subject o, delete subject money",
		},
		{
			name: "prune subjects in use", want: "schemas: []", prune: true, says: "subject o references it",
			have: topic("chronik.value.schema: o") + "schemas: [{subject: o, " + order + "}, {subject: money, schema: " + money + "}]",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			state := stateOf(load(t, cmp.Or(tc.have, "{}")))
			if tc.change != nil {
				tc.change(state)
			}
			plan, err := NewPlan(load(t, tc.want), state, Options{Prune: tc.prune})
			if err != nil || tc.fails != "" {
				if tc.fails == "" || !strings.Contains(fmt.Sprint(err), tc.fails) {
					t.Errorf("got the error %v, want %q", err, tc.fails)
				}
				return
			}
			titles, said := []string{}, strings.Join(plan.Notes, "\n")
			for _, step := range plan.Steps {
				titles, said = append(titles, step.Title()+strings.Repeat("!", min(len(step.Loss), 1))), said+fmt.Sprintln(step.Details)
			}
			if got := strings.Join(titles, ", "); got != tc.steps || !strings.Contains(said, tc.says) || strings.Contains(said, "canary") {
				t.Errorf("got %q with\n%s\nwant %q with %q", got, said, tc.steps, tc.says)
			}
		})
	}
}
