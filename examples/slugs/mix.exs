defmodule Slugs.MixProject do
  use Mix.Project

  def project do
    [
      app: :slugs,
      version: "1.0.0",
      elixir: "~> 1.14",
      description: "Converts titles to URL slugs.",
      package: [licenses: ["Apache-2.0"], links: %{}],
      deps: []
    ]
  end
end
