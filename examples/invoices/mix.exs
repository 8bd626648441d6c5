defmodule Invoices.MixProject do
  use Mix.Project

  def project do
    [
      app: :invoices,
      version: "1.0.0",
      elixir: "~> 1.14",
      description: "Calculates invoice totals and file names.",
      package: [organization: "acme", licenses: ["Proprietary"], links: %{}],
      deps: [{:slugs, "~> 1.0"}]
    ]
  end
end
