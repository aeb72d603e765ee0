package rowbell

// Finds the statements of a handler that would end its transaction.

import (
	"regexp"
	"strings"
)

var (
	// A line comment, the start of a block comment or of a dollar quote, something in quotes, or a word.
	// Words are matched so that an E or a $ inside one starts nothing.
	sqlToken = regexp.MustCompile(`(?is)--[^\n\r]*|/\*|\$(?:[\pL_][\pL\w]*)?\$|e'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|[\pL_][\pL\w$]*`)

	commentEdge  = regexp.MustCompile(`/\*|\*/`)
	functionBody = regexp.MustCompile(`(?is)\bbegin\s+atomic\b.*?;\s*end\b`)
	commits      = regexp.MustCompile(`(?i)(?:^|;)\s*(?:commit|end|prepare\s+transaction)\b`)
	rollsBack    = regexp.MustCompile(`(?i)(?:^|;)\s*(?:rollback|abort)\b(\s+(?:work\s+|transaction\s+)?to\b)?`)
)

// endingIn returns errCommitRefused, errRolledBack or nil.
// The server itself refuses the commit of a procedure or a DO block inside a transaction.
func endingIn(sql string) error {
	if !mayEnd(strings.ToLower(sql)) {
		return nil
	}
	code := functionBody.ReplaceAllString(codeOf(sql), "")
	if commits.MatchString(code) {
		return errCommitRefused
	}
	for _, match := range rollsBack.FindAllStringSubmatch(code, -1) {
		if toSavepoint := match[1]; toSavepoint == "" {
			return errRolledBack
		}
	}
	return nil
}

// mayEnd spares most statements the regular expressions.
func mayEnd(lower string) bool {
	for _, keyword := range []string{"commit", "end", "prepare", "rollback", "abort"} {
		if strings.Contains(lower, keyword) {
			return true
		}
	}
	return false
}

// codeOf replaces each comment and each quoted text with a space.
func codeOf(sql string) string {
	var code strings.Builder
	for {
		at := sqlToken.FindStringIndex(sql)
		if at == nil {
			return code.String() + sql
		}
		code.WriteString(sql[:at[0]])
		token := sql[at[0]:at[1]]
		sql = sql[at[1]:]
		switch {
		case token == "/*":
			sql = afterComment(sql)
		case token[0] == '$':
			_, sql, _ = strings.Cut(sql, token)
		case !strings.ContainsAny(token, `-'"`):
			code.WriteString(token)
			continue
		}
		code.WriteByte(' ')
	}
}

// afterComment returns what follows a block comment that has begun. Such comments nest.
func afterComment(sql string) string {
	for depth := 1; depth > 0; {
		at := commentEdge.FindStringIndex(sql)
		if at == nil {
			return ""
		}
		if sql[at[0]] == '/' {
			depth++
		} else {
			depth--
		}
		sql = sql[at[1]:]
	}
	return sql
}
