# The temporary project in which the setup runs `mix deps.get`. mix loads this as MIX_EXS.
File.cd!(__DIR__)
Application.load(:hex)
File.write!("version", Application.spec(:hex, :vsn) || System.halt())

# The options of a failed connection would displace its reason from the message.
inspect_term = Inspect.Opts.default_inspect_fun()

Inspect.Opts.default_inspect_fun(fn
  {:tls, _options, reason}, options -> inspect_term.(reason, options)
  term, options -> inspect_term.(term, options)
end)

defmodule HexHub.FetchCheck do
  use Mix.Project

  def project do
    {version, packages} = :erlang.binary_to_term(File.read!(Path.join(__DIR__, "input")))

    deps =
      for {{repo, name}, index} <- Enum.with_index(packages),
          do: {:"package#{index}", version, hex: String.to_atom(name), repo: repo}

    [app: :hexhub_check, version: "1.0.0", deps: deps]
  end
end
