# Groups the C++ sources of each module or program into unity translation units, so that headers are parsed and
# templates are instantiated once per group instead of once per file.
#
#   awk -v out=DIR -v limit=FILES -v alone='FILE...' [-v layout=.build/groups] -f unity.awk SOURCE...
#
# Writes DIR/<first file of the group>, only if its contents change, and prints `UNIT_OF_<source> := <unit>`
# for make. Files share a group only if the same line of `layout` names them. A group of tests has at most half of
# `limit` files, because tests need more memory to compile.
#
# Grouping must not change what a name means. Within one namespace below cantle, a file may follow another only if it
# has the other's using-directives and mentions none of its private names. Private names are found by layout:
# clang-format puts namespace-scope declarations in column 0. Headers are not read: a file whose private name
# collides with a name in a header fails to compile, and needs another name or a place in `alone`.

FNR == 1 { files[++count] = FILENAME; anonymous = 0 }
/^namespace \{/ { anonymous = 1; next }
/^\}  \/\/ namespace$/ { anonymous = 0 }
/^namespace cantle::/ && !(FILENAME in space) { split($2, parts, "::"); space[FILENAME] = parts[2] }
/^using namespace / { if ($0 !~ /literals/) directives[FILENAME] = directives[FILENAME] $3; next }
/^int main\(/ || /^#define / { single[FILENAME] = 1 }
{
  line = $0
  gsub(/"([^"\\]|\\.)*"/, "", line)
  sub(/\/\/.*/, "", line)
  if (line ~ /^(static|constexpr|struct|class) |^using .*=/ || (anonymous && line ~ /^[A-Za-z[]/)) note_private(line)
  note_mentions(line)
}

function note_private(text) {
  if (text ~ /^(template|static_assert|TEST|TYPED_TEST|INSTANTIATE|namespace)/ || text ~ /^using [^=]*$/) return
  if (match(text, /, k[A-Z][A-Za-z0-9]* = /)) note_private(substr(text, RSTART + 2))
  while (gsub(/<[^<>]*>/, "", text)) continue
  sub(/( final)?( : | ?[({=;]|\[[0-9]*\]).*/, "", text)
  sub(/.*[ *&]/, "", text)
  if (text !~ /^[A-Za-z_][A-Za-z0-9_]*$/) return
  private[FILENAME] = private[FILENAME] " " text
  mentions[FILENAME, text] = 1
}

# Unqualified calls, types and constants.
function note_mentions(text, words, n) {
  gsub(/(\.|->|::)[A-Za-z0-9_]+/, " ", text)
  gsub(/\(/, "( ", text)
  for (n = split(text, words, /[^A-Za-z0-9_(]+/); n > 0; n--)
    if (sub(/\($/, "", words[n]) || words[n] ~ /^k?[A-Z]/) mentions[FILENAME, words[n]] = 1
}

function mentions_private(file, other, names, n) {
  for (n = split(private[other], names, " "); n > 0; n--)
    if ((file, names[n]) in mentions) return 1
  return 0
}

function directory(file) {
  match(file, /^test\/unit\/.*\/|^lib\/common\/[^\/]+\/|^[^\/]+\/[^\/]+\//)
  return substr(file, 1, RLENGTH - 1)
}

# Sets section_named["MODULE/NAME"] to the number of the line that has the name.
function read_layout(row, line_number, words, n) {
  while ((getline row <layout) > 0) {
    line_number++
    if (row ~ /^#/) continue
    for (n = split(row, words, " "); n > 1; n--) section_named[words[1] "/" words[n]] = line_number
  }
}

function find_section(name) {
  sub(/\.cc$/, "", name)
  while (name != "" && !(name in section_named)) sub(/[^\/]+\/?$/, "", name)
  matched[name] = 1
  return name == "" ? 0 : section_named[name]
}

function fail(message) {
  print layout ": " message >"/dev/stderr"
  exit 1
}

# A file sees only the private names of the files before it in its group. Tests use directives
# and global names too freely to mix. The linter sets `strict`, because its groups vary with the changed files.
function may_follow(file, other) {
  if ((strict || file ~ /^test\//) && (space[file] != space[other] || directives[file] != directives[other])) return 0
  if (space[file] != space[other]) return space[file] != "" && space[other] != ""
  return (directives[other] == "" || directives[other] == directives[file]) && !mentions_private(file, other)
}

function place(file, g, members, n, at, i) {
  for (g = 1; g in groups; g++) {
    n = split(groups[g], members, " ")
    if (!has_room(file, members[1], n)) continue
    # The last position at which it may follow all the files before it.
    for (at = 0; at < n && may_follow(file, members[at + 1]); at++) continue
    for (i = at + 1; i <= n && may_follow(members[i], file); i++) continue
    if (i <= n || at == 0) continue
    sub(" " members[at], "& " file, groups[g])
    return
  }
  groups[g] = " " file
}

function has_room(file, first, size) {
  if (size >= (file ~ /^test\// ? limit / 2 : limit) || file in single || first in single) return 0
  return directory(file) == directory(first) && section[file] == section[first]
}

function emit(group, members, n, i, path, text, old, row) {
  n = split(group, members, " ")
  path = n == 1 ? members[1] : out "/" members[1]
  for (i = 1; i <= n; i++) {
    print "UNIT_OF_" members[i] " := " path
    text = text "#include \"" members[i] "\"\n"
  }
  if (n == 1) return
  while ((getline row <path) > 0) old = old row "\n"
  close(path)
  if (old == text) return
  system("mkdir -p $(dirname " path ")")
  printf "%s", text >path
  close(path)
}

END {
  if (layout != "") read_layout()
  for (f = 1; f <= count; f++) section[files[f]] = find_section(files[f])
  for (entry in section_named) if (!(entry in matched)) fail(entry " matches no source file; rename or remove it")
  for (f = split(alone, listed, " "); f > 0; f--) single[listed[f]] = 1
  for (f = 1; f <= count; f++) if (directives[files[f]] == "") place(files[f])
  for (f = 1; f <= count; f++) if (directives[files[f]] != "") place(files[f])
  for (g = 1; g in groups; g++) emit(groups[g])
}
