defmodule Initials.MixProject do
  use Mix.Project

  def project do
    [
      app: :initials,
      version: "1.0.0",
      elixir: "~> 1.14",
      description: "Abbreviates names.",
      package: [licenses: ["Apache-2.0"], links: %{}],
      deps: []
    ]
  end
end
