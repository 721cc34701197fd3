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

// suggest returns a zone whose place is in another area than name says, or differs from it by one typing error.
func (z *zones) suggest(name string) (*time.Location, bool) {
	const longestPlace = 16
	cut := strings.LastIndex(name, "/") + 1
	area, place := name[:cut], strings.ToLower(name[cut:])
	if len(place) > longestPlace {
		return nil, false
	}
	for other := range strings.FieldsSeq("Europe America Asia Africa Australia Pacific Atlantic Indian Antarctica") {
		if zone, ok := z.load(other + "/" + place); ok {
			return zone, true
		}
	}
	if area == "" || len(area) > 2*longestPlace { // a short name such as PST is one letter from the wrong zone
		return nil, false
	}
	for _, edited := range singleEdits(place) {
		if zone, ok := z.loadExactly(titleCase(area + edited)); ok {
			return zone, true
		}
	}
	return nil, false
}

// singleEdits returns the words with one letter inserted, replaced, deleted, or swapped with the next.
func singleEdits(word string) (edits []string) {
	for i := range len(word) + 1 {
		head, tail := word[:i], word[min(i+1, len(word)):]
		for _, letter := range "abcdefghijklmnopqrstuvwxyz_" {
			edits = append(edits, head+string(letter)+word[i:], head+string(letter)+tail)
		}
		if edits = append(edits, head+tail); tail != "" {
			edits = append(edits, head+tail[:1]+word[i:i+1]+tail[1:])
		}
	}
	return edits
}

// spellings returns the forms of UTC, Europe/Berlin, US/Eastern and Etc/GMT+1. Package time cannot list its zones.
func spellings(name string) []string {
	title := titleCase(name)
	innerCapitals := strings.NewReplacer("Mcm", "McM", "Dumontdu", "DumontDU", "Comodr", "ComodR", "Denor", "DeNor")
	list := []string{strings.ToUpper(title), innerCapitals.Replace(title)}
	if area, place, ok := strings.Cut(title, "/"); ok {
		list = append(list, strings.ToUpper(area)+"/"+place, area+"/"+strings.ToUpper(place))
	}
	return list
}

func titleCase(name string) string {
	return zoneWord.ReplaceAllStringFunc(strings.ReplaceAll(strings.ToLower(name), " ", "_"), func(word string) string {
		if word == "of" || word == "es" || word == "au" { // as in Port_of_Spain
			return word
		}
		return strings.ToUpper(word[:1]) + word[1:]
	})
}
