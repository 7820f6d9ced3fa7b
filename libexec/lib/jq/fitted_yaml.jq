# Breaks a line of a description at 80 columns, so that it keeps its meaning: a comment goes above its line, and a list in brackets
# continues after a comma. For libexec/discover.
def fill($next): reduce .[1:][] as $word (.[:1]; if (.[-1] + $word | length) < 80 then .[-1] += " " + $word else . + [$next + $word] end) | .[];

"(?:\"(?:[^\"\\\\]|\\\\.)*\"|'[^']*')" as $quoted
| (select(length > 80)
   | capture("^(?<indent> *)(?<code>(?:\($quoted)|[^\"'#])*?)(?:(?:^| *(?<= ))# (?<comment>.*))?$")
   | .indent as $indent
   | (.comment | values | ["\($indent)#", scan("(?:`[^`]*`|[^ ])+")] | fill("\($indent)# ")),
     (.code | select(. != "")
      | if test("^[\\w.-]+: [\\[{]") then [scan("(?! )(?:\($quoted)|[^,]|,(?! ))+,?")] else [.] end
      | .[0] |= $indent + . | fill("\($indent)    ")))
  // .
