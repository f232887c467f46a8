# Groups the C++ sources of each module or program into unity translation units, so that headers are parsed and
# templates are instantiated once per group instead of once per file.
#
#   awk -v out=DIR -v limit=FILES -v alone='FILE...' [-v layout=.build/groups] -f unity.awk SOURCE...
#
# Writes DIR/<first file of the group>, only if its contents change, and prints `UNITS_<module> += ...` for make.
# Files share a group only if they are in the same section of `layout`. Cold groups are also added to `COLD_UNITS`.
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

# Sets section_named["MODULE/NAME"] to the line that starts the section, and cold[that line].
function read_layout(row, line_number, words, n, i, current, module) {
  while ((getline row <layout) > 0) {
    line_number++
    if (row ~ /^(#|$)/) continue
    n = split(row, words, " ")
    i = 1
    if (row !~ /^ /) {
      if (words[1] !~ /^(hot|cold)$/) fail("line " line_number " must start with hot or cold")
      current = line_number
      cold[current] = words[1] == "cold"
      module = words[2] "/"
      if (n == 2) section_named[module] = current
      i = 3
    }
    for (; i <= n; i++) section_named[module words[i]] = current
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

# A file is appended to its group, so it sees only the private names of the files before it. Tests use directives
# and global names too freely to mix. The linter sets `strict`, because its groups vary with the changed files.
function may_follow(file, other) {
  if ((strict || file ~ /^test\//) && (space[file] != space[other] || directives[file] != directives[other])) return 0
  if (space[file] != space[other]) return space[file] != "" && space[other] != ""
  return (directives[other] == "" || directives[other] == directives[file]) && !mentions_private(file, other)
}

function place(file, g) {
  for (g = 1; g in groups && !fits(file, groups[g]); g++) continue
  groups[g] = groups[g] " " file
}

function fits(file, group, members, n) {
  n = split(group, members, " ")
  if (n >= limit || directory(file) != directory(members[1]) || file in single || members[1] in single) return 0
  if (section[file] != section[members[1]]) return 0
  for (; n > 0; n--)
    if (!may_follow(file, members[n])) return 0
  return 1
}

function emit(group, members, n, i, path, text, old, row) {
  n = split(group, members, " ")
  path = n == 1 ? members[1] : out "/" members[1]
  print "UNITS_" directory(members[1]) " += " path
  if (cold[section[members[1]]]) print "COLD_UNITS += " path
  if (n == 1) return
  for (i = 1; i <= n; i++) text = text "#include \"" members[i] "\"\n"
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
  # Otherwise a hot file in a cold folder would become cold when it is renamed.
  for (entry in section_named) if (!(entry in matched)) fail(entry " matches no source file; rename or remove it")
  for (f = split(alone, listed, " "); f > 0; f--) single[listed[f]] = 1
  for (f = 1; f <= count; f++) if (directives[files[f]] == "") place(files[f])
  for (f = 1; f <= count; f++) if (directives[files[f]] != "") place(files[f])
  for (g = 1; g in groups; g++) emit(groups[g])
}
