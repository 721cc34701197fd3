package schedule

import (
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines and images without time zone files
)

var (
	// zoneName excludes paths, and files in lower case such as localtime that only some machines have.
	zoneName = regexp.MustCompile(`^[A-Z][\w+-]{0,31}(/[A-Z][\w+-]{0,31}){0,2}$`)
	zoneWord = regexp.MustCompile(`[a-z]+`)
)

// zones loads time zones once. Its size is limited by the names that exist.
type zones struct{ byName sync.Map }

// load finds an IANA time zone. The name may be in another case, and the result has the usual spelling.
func (z *zones) load(name string) (*time.Location, bool) {
	if zone, ok := z.loadExactly(name); ok {
		return zone, true
	}
	for _, spelling := range spellings(name) {
		if zone, ok := z.loadExactly(spelling); ok {
			return zone, true
		}
	}
	return nil, false
}

func (z *zones) loadExactly(name string) (*time.Location, bool) {
	if cached, ok := z.byName.Load(name); ok {
		return cached.(*time.Location), true
	}
	if !zoneName.MatchString(name) || strings.HasPrefix(strings.ToLower(name), "local") {
		return nil, false
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, false
	}
	z.byName.Store(name, zone)
	return zone, true
}

// spellings returns the forms of UTC, Europe/Berlin, US/Eastern and Etc/GMT+1. Package time cannot list its zones.
func spellings(name string) []string {
	name = strings.ReplaceAll(strings.ToLower(name), " ", "_")
	title := zoneWord.ReplaceAllStringFunc(name, func(word string) string {
		if word == "of" || word == "es" || word == "au" { // as in Port_of_Spain
			return word
		}
		return strings.ToUpper(word[:1]) + word[1:]
	})
	list := []string{strings.ToUpper(name), title}
	if area, place, ok := strings.Cut(title, "/"); ok {
		list = append(list, strings.ToUpper(area)+"/"+place, area+"/"+strings.ToUpper(place))
	}
	return list
}
